# title: Members are exchanged
export ETCDCTL_ENDPOINTS=$L
F=$(follower)
as alice put greeting hello
given fault wipe $F
say "The disk of $F is lost. Why not just start it again, empty?"
boot $F
upon "notice stop $F"
sleep 0.01
given saw "notice stop $F: .*its disk is empty"
say "It refuses. It has forgotten its votes and what it has acknowledged, and the others count on both. It must be replaced."
given as operator member remove $(id_of $F)
sleep 1
given as operator member add m3 --learner --peer-urls=http://m3.simulated:2380
say "The operator removes $F, and adds m3 as a learner. A learner has no vote, so no majority waits for it."
boot m3
upon "disk synced m3"
sleep 1.5
given [ $(of m3 Role) = learner ]
given [ $(of m3 Durable) = $(of $L Last) ]
say "m3 has copied the log."
given as operator member promote $(id_of m3)
sleep 0.2
given [ $(of m3 Role) = follower ]
given [ "$(as alice get --endpoints=m3 --print-value-only greeting)" = hello ]
end "m3 is promoted, and has a vote. Asked for the greeting, it says \"hello\"."
