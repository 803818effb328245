# title: How a write becomes durable
F=$(follower)
M=$(follower 2)
given fault slow $F
say "alice is about to write. The disk of $F is slow today."
as alice put --endpoints=$L colour green &
upon "disk write $L"
sleep 0.008
given saw "message append $L $F"
given saw "message append $L $M"
given [ $(of $L Durable) -lt $(of $L Last) ]
say "$L adds the write to its log, and sends it to the others. The hollow box is not synced yet: a loss of power could take it."
upon "disk synced $L"
given never "disk synced ($F|$M)|answer"
say "$L has synced it. One disk of three is not enough, so alice still waits."
upon "answer ok $L alice"
sleep 0.005
given saw "disk synced $M" "apply $L: .*colour=green" "answer ok $L alice"
given never "disk synced $F"
say "A second disk has it. That is a majority: the entry is committed and applied, and alice is answered. Nobody waits for $F."
wait
given saw "return ok alice"
for m in m0 m1 m2; do given fault crash $m; done
say "Right after the answer, the power fails everywhere."
sleep 0.5
mend
leader > /dev/null
given [ "$(as bob get --print-value-only colour)" = green ]
end "bob reads \"green\". Every majority has a member with the entry, and that one votes for nobody who lacks it."
