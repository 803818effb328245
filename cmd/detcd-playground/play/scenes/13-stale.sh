# title: Stale reads
# protection: a read waits until the member has applied all that was committed
# without: 16
F=$(follower)
as alice put --endpoints=$L price 10
sleep 0.2
fault slow $F
say "The price is 10. The disk of $F is slow, so it lags behind the others."
as alice put --endpoints=$L price 12
price=$(as bob get --endpoints=$F --consistency=s --print-value-only price)
say "alice has set it to 12. bob asks $F for a serializable read, which is quick and may be stale: he gets $price."
as bob get --endpoints=$F --print-value-only price > price &
upon message index
sleep 0.008
say "Now bob makes a usual read. $F asks $L how far the log is committed. These two are a majority, so $L answers at once."
wait
if [ "$(cat price)" = 12 ]; then
  end "$F has waited until it had applied that much, and bob gets 12. No usual read returns what was overwritten before it began."
else
  end "$F does not wait until it has applied that much. bob gets $(cat price), and the linearizability check notices."
fi
