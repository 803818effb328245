# title: Data inconsistency (etcd 3.5, 2022)
# group: outage
# report: https://github.com/etcd-io/etcd/blob/main/Documentation/postmortems/v3.5-data-inconsistency.md
# protection: the state and its applied index are persisted atomically
# without: 652
# set: Node.SnapshotEntries 16
F=$(follower)
recall "etcd 3.5.0 could persist its consistent index before the entry's changes. A member that crashed in between never applied that entry."
before=$(of $L Last)
for n in 1 2 3 4 5 6; do given as alice put --endpoints=$L orders/$n paid; done
sleep 0.5
for m in m0 m1 m2; do given [ $(of $m Snapshot) -gt $before ]; done
say "alice has written six orders. Meanwhile, each member has saved a snapshot of its state and applied index."
saved=$(of $F Snapshot)
given fault crash $F
sleep 0.5
mend
upon "role follower $F"
given saw "notice start $F" "apply $F: applies entry $((saved + 1))"
given never "apply $F: applies entry $saved"
say "$F has crashed. It restarts from its snapshot and replays the entries after that index."
sleep 1
orders() { as bob get --endpoints=$1 --prefix --keys-only orders/ | grep -c orders; }
here=$(orders $F)
given [ $(orders $L) = 6 ]
if [ $here = 6 ]; then
  given [ -z "$(broken)" ]
  end "$F and $L both have 6 orders. The state and the index come from one immutable view, so they always match."
else
  given never --ever "return (refused|unknown)"
  given [ "$(broken)" = "equal replicas" ]
  end "$L has 6 orders, but $F has $here. No client saw an error. The simulator detected the divergence by comparing state hashes."
fi
