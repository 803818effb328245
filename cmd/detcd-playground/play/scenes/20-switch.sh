# title: Partial partition (Cloudflare, 2020)
# group: outage
# report: https://blog.cloudflare.com/a-byzantine-failure-in-the-real-world/
# protection: candidates need a pre-vote, and members with a live leader ignore vote requests
# without: 651
# set: Seed 22
F=$(follower)
M=$(follower 2)
term=$(of $L Term)
votes=$(count --ever "message vote m. $M")
recall "In November 2020, a switch at Cloudflare partially failed. One etcd member could not reach the leader, but could still reach the third member."
given fault cut $L $F
given fault cut $F $L
while true; do CLIENT=alice put --endpoints=$M --command-timeout=600ms primary db-1; sleep 0.5; done > /dev/null 2>&1 &
sleep 10 &
ten_seconds=$!
say "Repeated elections blocked writes, and databases failed over. Here, the link between $F and $L fails in the same way."
upon "role candidate $F"
sleep 0.3
if saw "message vote $F $M"; then
  given saw "message vote $F $M" "role follower $M"
  given [ $(of $M Term) -gt $term ]
  given [ "$(of $L Role) $(of $L Term)" = "leader $term" ]
  say "$F times out and starts a new term. $M adopts that term and ignores $L. $L still acts as leader, but has no quorum."
  wait $ten_seconds
  elections=$(($(count --ever "message vote m. $M") - votes))
  given [ $elections -gt 2 ]
  given saw "message no $M $F"
  given [ $(of $F Last) -lt $(of $M Last) ]
  given never "role leader|answer ok"
  end "In ten seconds, $F started $elections elections and won none, because its log is behind. Since the first, all $(count "return unknown alice") of alice's writes have timed out."
else
  given saw "message pre-vote $F $M"
  given never "message yes $M $F|role follower $M"
  say "$F times out and requests a pre-vote. $M still receives heartbeats from $L, so it does not grant one."
  wait $ten_seconds
  given [ "$(leader) $(of $L Term) $(of $F Term)" = "$L $term $term" ]
  given never --ever "return (unknown|refused) alice"
  end "In ten seconds there was no election. $L is still the leader, and all $(count --ever "return ok alice") of alice's writes succeeded."
fi
