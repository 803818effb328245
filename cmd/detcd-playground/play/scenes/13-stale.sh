# title: Stale reads
# protection: a linearizable read waits until the member has applied the leader's commit index
# without: 16
F=$(follower)
given as alice put --endpoints=$L price 10
sleep 0.2
given fault cut $L $F
say "The price is 10. For a moment, messages from $L to $F are lost, so $F will lag behind."
given as alice put --endpoints=$L price 12
given mend
given [ "$(as bob get --endpoints=$F --consistency=s --print-value-only price)" = 10 ]
say "alice has set the price to 12. bob sends $F a serializable read, which is fast but may be stale. He gets 10."
as bob get --endpoints=$F --print-value-only price > price &
upon "message index"
sleep 0.008
given saw "call checked bob $F" "message read $F $L" "message index $L $F"
given never "message confirm"
say "Now bob sends a linearizable read. $F requests the commit index from $L (ReadIndex). The two form a quorum, so $L responds immediately."
wait
if saw "apply $F: .*price=12" "answer ok $F bob"; then
  given [ "$(cat price)" = 12 ]
  end "$F waits until it has applied that index, and bob gets 12. A linearizable read sees every write that completed before it began."
else
  given [ "$(cat price)" = 10 ]
  given [ "$(broken)" = "linearizability (real time)" ]
  end "$F responds before it has applied that index. bob gets 10, and the linearizability checker reports the stale read."
fi
