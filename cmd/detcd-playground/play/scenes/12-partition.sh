# title: A partition
as alice put --endpoints=$L door closed
sleep 0.2
fault isolate $L
say "$L leads, and is cut off from the other two. Clients still reach all three."
as alice put --endpoints=$L --command-timeout=1s door open &
upon disk synced $L
say "$L puts alice's write into its log. It can't reach a majority, so it must not say OK."
N=$(await role leader)
wait
as bob put --endpoints=$N door locked &&
  say "The other two are a majority. They have elected $N, and bob's write succeeds."
as alice get --endpoints=$L --command-timeout=1s door ||
  say "$L does not even answer a read. It would have to say \"closed\", which is no longer true."
mend
upon disk synced $L
sleep 0.5
door=$(as bob get --endpoints=$N --print-value-only door)
end "The network is back, and all logs agree: the door is $door. alice was never answered, and the new leader's log has replaced her write."
