# title: A partition
given as alice put --endpoints=$L door closed
sleep 0.2
given [ $(leader) = $L ]
given fault isolate $L
say "$L leads, and is cut off from the other two. Clients still reach all three."
as alice put --endpoints=$L --command-timeout=1s door open &
upon "disk synced $L"
given saw "call checked alice $L: put door=open" "disk write $L"
given [ $(of $L Commit) -lt $(of $L Durable) ]
say "$L puts alice's write into its log. It can't reach a majority, so it must not say OK."
N=$(await "role leader")
wait
given saw "return unknown alice"
given as bob put --endpoints=$N door locked
say "The other two are a majority. They have elected $N, and bob's write succeeds. alice has given up waiting."
as alice get --endpoints=$L --command-timeout=1s door
given saw "return unknown alice"
given never --ever "apply $L: .*door=locked"
say "$L does not even answer a read. It would have to say \"closed\", which is no longer true."
mend
upon "disk synced $L"
sleep 0.5
for m in m0 m1 m2; do given [ "$(of $m Terms) $(of $m Last)" = "$(of $N Terms) $(of $N Last)" ]; done
given never --ever "apply m.: .*door=open"
given [ "$(as bob get --endpoints=$L --print-value-only door)" = locked ]
end "The network is back, and all logs agree: the door is locked. alice never got an OK, and the new leader's log has replaced her write."
