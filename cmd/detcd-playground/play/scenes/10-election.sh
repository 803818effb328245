# title: Leader election
# set: Seed 1
given [ $(leader) = $L ]
given saw "message heartbeat $L"
say "$L is the leader. It sends a heartbeat every 100 ms, shown as a small dot."
sleep 0.5
term=$(of $L Term)
given fault crash $L
say "$L loses power. Each follower has a random election timeout of 1 to 2 seconds, which makes split votes rare."
N=$(await "message pre-vote")
sleep 0.008
given [ $(of $N Term) = $term ]
say "$N times out first. It sends a pre-vote request, which does not change the term."
upon "message vote $N"
sleep 0.008
given saw "message yes m. $N: pre-vote granted" "message vote $N"
given [ $(of $N Term) -gt $term ]
say "The pre-vote succeeds. $N starts a new term, persists its own vote, and requests votes from its peers."
upon "role leader"
given saw "message yes m. $N: vote granted" "role leader $N"
say "Two of three votes are a quorum, so $N is the leader. Each member votes once per term, so a term never has two leaders."
sleep 0.4
mend $L
upon "disk synced $L"
sleep 0.2
given saw "notice start $L" "role follower $L: follows $N"
given [ $(of $L Term) -gt $term ]
end "$L has restarted. It sees the higher term and follows $N."
