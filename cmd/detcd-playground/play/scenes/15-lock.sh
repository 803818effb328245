# title: A lock with fencing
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
say "alice holds a lock, and bob waits for it. Each has a key on a lease, and the older key holds the lock."
lease=$(of alice ID)
given never --ever "call checked alice m.: txn"
given kill -STOP $alice
say "Just before she writes, alice's process stands still, as in a long garbage collection. She renews nothing."
until grep -q SUCCESS bob 2> /dev/null; do sleep 0.05; done
given saw "apply $L: .*revoke lease $lease" "return ok bob: held" "apply $L: .*report=by-bob"
given never "(call|return) .*alice"
say "Her lease has ended. bob holds the lock, and has written. But alice still believes that it is hers."
kill -CONT $alice
until grep -q . alice 2> /dev/null; do sleep 0.05; done
given grep -q FAILURE alice
say "alice wakes up and writes. Her transaction first compares whether her key in the lock is still there, and fails."
wait
given [ "$(as bob get --print-value-only report)" = by-bob ]
end "The report is bob's. A lock alone can't stop a late writer. That comparison does: it is called fencing."
