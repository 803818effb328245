# title: A half-broken switch (Cloudflare, 2020)
# group: outage
# report: https://blog.cloudflare.com/a-byzantine-failure-in-the-real-world/
# protection: a member asks before it begins a term, and who hears a leader ignores candidates
# without: 651
# set: Seed 23
F=$(follower)
M=$(follower 2)
term=$(of $L Term)
votes=$(count --ever "message vote m. $M")
recall "In November 2020 a switch at Cloudflare half failed. One etcd member no longer reached the leader, but still reached the third member."
given fault cut $L $F
given fault cut $F $L
while true; do CLIENT=alice put --endpoints=$M --command-timeout=600ms primary db-1; sleep 0.5; done > /dev/null 2>&1 &
sleep 10 &
ten_seconds=$!
say "Elections followed each other, writes stopped, and databases failed over. Here $F and $L lose each other in the same way."
upon "role candidate $F"
sleep 0.3
if saw "message vote $F $M"; then
  given saw "message vote $F $M" "role follower $M"
  given [ $(of $M Term) -gt $term ]
  given [ "$(of $L Role) $(of $L Term)" = "leader $term" ]
  say "$F misses its leader, and begins a new term. $M takes up that term, and so ignores $L. $L still thinks that it leads, but has no majority."
  wait $ten_seconds
  elections=$(($(count --ever "message vote m. $M") - votes))
  given [ $elections -gt 2 ]
  given saw "message no $M $F"
  given [ $(of $F Last) -lt $(of $M Last) ]
  given never "role leader|answer ok"
  end "In ten seconds $F has begun $elections elections. It has won none, as its log is behind. Since the first one, all $(count "return unknown alice") of alice's writes have timed out."
else
  given saw "message pre-vote $F $M"
  given never "message yes $M $F|role follower $M"
  say "$F misses its leader, and asks whether it would be elected. $M still hears $L, and gives it no support."
  wait $ten_seconds
  given [ "$(leader) $(of $L Term) $(of $F Term)" = "$L $term $term" ]
  given never --ever "return (unknown|refused) alice"
  end "In ten seconds there was no election. $L still leads, and all $(count --ever "return ok alice") of alice's writes have succeeded."
fi
