# title: Network partition
given as alice put --endpoints=$L door closed
sleep 0.2
given [ $(leader) = $L ]
given fault isolate $L
say "The leader, $L, is partitioned from its followers. Clients can still reach all three members."
as alice put --endpoints=$L --command-timeout=1s door open &
upon "disk synced $L"
given saw "call checked alice $L: put door=open" "disk write $L"
given [ $(of $L Commit) -lt $(of $L Durable) ]
say "$L appends alice's write to its Raft log, but cannot commit it without a quorum."
N=$(await "role leader")
wait
given saw "return unknown alice"
given as bob put --endpoints=$N door locked
say "The other two members have a quorum. They elect $N, and bob's write succeeds. alice's request has timed out."
as alice get --endpoints=$L --command-timeout=1s door
given saw "return unknown alice"
given never --ever "apply $L: .*door=locked"
say "$L cannot serve linearizable reads either. Its value, \"closed\", is stale."
mend
upon "disk synced $L"
sleep 0.5
for m in m0 m1 m2; do given [ "$(of $m Terms) $(of $m Last)" = "$(of $N Terms) $(of $N Last)" ]; done
given never --ever "apply m.: .*door=open"
given [ "$(as bob get --endpoints=$L --print-value-only door)" = locked ]
end "The partition has healed, and all members agree that the door is locked. The new leader's log replaced alice's unacknowledged write."
