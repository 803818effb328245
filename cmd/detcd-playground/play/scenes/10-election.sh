# title: An election
given [ $(leader) = $L ]
given saw "message heartbeat $L"
say "$L leads. Ten times a second it tells the others so: the small dots are these heartbeats."
sleep 0.5
term=$(of $L Term)
given fault crash $L
say "$L loses its power. Each follower now waits for one to two seconds, by chance, so that they seldom stand at once."
N=$(await "message pre-vote")
sleep 0.008
given [ $(of $N Term) = $term ]
say "$N has waited long enough. It first asks whether it would be elected, which changes nothing yet."
upon "message vote $N"
sleep 0.008
given saw "message yes m. $N: I would vote" "message vote $N"
given [ $(of $N Term) -gt $term ]
say "It would. So it begins a new term, writes its own vote to its disk, and asks for the others' votes."
upon "role leader"
given saw "message yes m. $N: you have my vote" "role leader $N"
say "Two votes of three are a majority: $N leads. Each member has one vote in a term, so a term never has two leaders."
sleep 0.4
mend $L
upon "disk synced $L"
sleep 0.2
given saw "notice start $L" "role follower $L: follows $N"
given [ $(of $L Term) -gt $term ]
end "$L is back. It has heard of the higher term, and follows $N."
