# title: Introduction
# group: free
work
sleep 1.8
given [ $(leader) = $L ]
given [ $(count "apply m.: .*put visits=1") = 3 ]
remark "This is a real detcd cluster. The leader, $L, replicates each write to the followers."
upon "return ok alice"
sleep 0.15
given fault crash $L
remark "$L loses power. The followers must elect a new leader."
N=$(leader)
sleep 0.15
mend $L
upon "disk synced $L"
sleep 0.1
given saw "role leader $N" "role follower $L: follows $N" "apply $L: .*put visits=2"
given [ -z "$(broken)" ]
end "Recovered: $N is the leader, and no write was lost. Select a member to inject a fault."
