# title: Log replication and durability
F=$(follower)
M=$(follower 2)
given fault slow $F
say "alice is about to write. $F has a slow disk."
as alice put --endpoints=$L colour green &
upon "disk write $L"
sleep 0.008
given saw "message append $L $F"
given saw "message append $L $M"
given [ $(of $L Durable) -lt $(of $L Last) ]
say "$L appends the write to its Raft log and replicates it. The hollow entry is not fsynced yet, so a power failure could lose it."
upon "disk synced $L"
given never "disk synced ($F|$M)|answer"
say "$L has fsynced the entry. One of three members is not a quorum, so alice still waits."
upon "answer ok $L alice"
sleep 0.005
given saw "disk synced $M" "apply $L: .*colour=green" "answer ok $L alice"
given never "disk synced $F"
say "A second fsync makes a quorum. $L commits and applies the entry, and responds to alice without waiting for $F."
wait
given saw "return ok alice"
for m in m0 m1 m2; do given fault crash $m; done
say "Right after the response, all members lose power."
sleep 0.5
mend
leader > /dev/null
given [ "$(as bob get --print-value-only colour)" = green ]
end "bob reads \"green\". Every quorum includes a member with the entry, and that member never votes for a candidate without it."
