# title: Different data on different members (etcd 3.5, 2022)
# group: outage
# report: https://github.com/etcd-io/etcd/blob/main/Documentation/postmortems/v3.5-data-inconsistency.md
# protection: the state and the index of its last entry are saved as one
# without: 652
# set: Node.SnapshotEntries 12
F=$(follower)
recall "etcd 3.5.0 could save the index of an entry before it had saved what the entry did. A member that crashed just then skipped the entry for ever."
before=$(of $L Last)
for n in 1 2 3 4 5 6; do given as alice put --endpoints=$L orders/$n paid; done
sleep 0.5
for m in m0 m1 m2; do given [ $(of $m Snapshot) -gt $before ]; done
say "alice has written six orders. In between, each member has saved a snapshot: its state, and the index of the last entry in it."
saved=$(of $F Snapshot)
given fault crash $F
sleep 0.5
mend
upon "role follower $F"
given saw "notice start $F" "apply $F: applies entry $((saved + 1))"
given never "apply $F: applies entry $saved"
say "$F has crashed. It starts from its snapshot, and goes on with the entries after that index."
sleep 1
orders() { as bob get --endpoints=$1 --prefix --keys-only orders/ | grep -c orders; }
here=$(orders $F)
given [ $(orders $L) = 6 ]
if [ $here = 6 ]; then
  given [ -z "$(broken)" ]
  end "$F has 6 orders, as $L has. State and index come from one immutable view, so they can't disagree."
else
  given never --ever "return (refused|unknown)"
  given [ "$(broken)" = "equal replicas" ]
  end "$L has 6 orders, and $F has $here. No client got an error. The simulator compares all members after each entry, and has noticed."
fi
