# title: Locks and fencing
# report writes only if the lock's key is still there.
report() {
  sleep 1
  printf 'create("%s") > "0"\n\nput report %s\n\n\n' $ETCD_LOCK_KEY by-$CLIENT | as $CLIENT txn > $CLIENT
  sleep 1
}
as alice lock --ttl=3 printer report &
alice=$!
sleep 0.5
as bob lock printer report &
sleep 0.5
given saw "return ok alice: held"
given never "return ok bob: held"
given [ $(of alice Place) -lt $(of bob Place) ]
say "alice holds a lock, and bob waits for it. Each has a key with a lease. The key with the lowest create revision owns the lock."
lease=$(of alice ID)
given never --ever "call checked alice m.: txn"
given kill -STOP $alice
say "Just before she writes, alice's process stalls, as in a long GC pause. Her keep-alives stop."
until grep -q SUCCESS bob 2> /dev/null; do sleep 0.05; done
given saw "apply $L: .*revoke lease $lease" "return ok bob: held" "apply $L: .*report=by-bob"
given never "(call|return) .*alice"
say "Her lease expires. bob acquires the lock and writes, but alice still assumes that she holds it."
kill -CONT $alice
until grep -q . alice 2> /dev/null; do sleep 0.05; done
given grep -q FAILURE alice
say "alice resumes and tries to write. Her transaction requires that her lock key still exists, so it fails."
wait
given [ "$(as bob get --print-value-only report)" = by-bob ]
end "bob's write is intact. A lock alone cannot stop a former holder from writing. The transaction's check does: this is fencing."
