# title: Stale reads
# protection: a read waits until the member has applied all that was committed
# without: 16
F=$(follower)
given as alice put --endpoints=$L price 10
sleep 0.2
given fault slow $F
say "The price is 10. The disk of $F is slow, so it will lag behind the others."
given as alice put --endpoints=$L price 12
given [ "$(as bob get --endpoints=$F --consistency=s --print-value-only price)" = 10 ]
say "alice has set it to 12. bob asks $F for a serializable read, which is quick and may be stale: he gets 10."
as bob get --endpoints=$F --print-value-only price > price &
upon "message index"
sleep 0.008
given saw "call checked bob $F" "message read $F $L" "message index $L $F"
given never "message confirm"
say "Now bob makes a usual read. $F asks $L how far the log is committed. These two are a majority, so $L answers at once."
wait
if saw "apply $F: .*price=12" "answer ok $F bob"; then
  given [ "$(cat price)" = 12 ]
  end "$F has waited until it had applied that much, and bob gets 12. No usual read returns what was overwritten before it began."
else
  given [ "$(cat price)" = 10 ]
  given [ "$(broken)" = "linearizability (real time)" ]
  end "$F does not wait until it has applied that much. bob gets 10, and the linearizability check notices."
fi
