# title: The opening
# group: free
work
sleep 1.8
given [ $(leader) = $L ]
given [ $(count "apply m.: .*put visits=1") = 3 ]
remark "This is a real detcd cluster. $L leads, and copies each write to the others."
upon "return ok alice"
sleep 0.15
given fault crash $L
remark "$L loses its power. Now the others have to elect a new leader."
N=$(leader)
sleep 0.15
mend $L
upon "disk synced $L"
sleep 0.1
given saw "role leader $N" "role follower $L: follows $N" "apply $L: .*put visits=2"
given [ -z "$(broken)" ]
end "Healed: $N leads, and no write was lost. Now you: choose a member, and break it."
