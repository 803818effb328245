# title: Replacing a member
export ETCDCTL_ENDPOINTS=$L
F=$(follower)
as alice put greeting hello
given fault wipe $F
say "$F has lost its disk. Can it restart with an empty data directory?"
boot $F
upon "notice stop $F"
sleep 0.01
given saw "notice stop $F: .*its data directory is empty"
say "No. It has lost its votes and acknowledged entries, and Raft's safety depends on both. The member must be replaced."
given as operator member remove $(id_of $F)
sleep 1
given as operator member add m3 --learner --peer-urls=http://m3.simulated:2380
say "The operator removes $F and adds m3 as a learner. A learner does not vote or count toward quorum."
boot m3
upon "disk synced m3"
sleep 1.5
given [ $(of m3 Role) = learner ]
given [ $(of m3 Durable) = $(of $L Last) ]
say "m3 has caught up with the leader's log."
given as operator member promote $(id_of m3)
sleep 0.2
given [ $(of m3 Role) = follower ]
given [ "$(as alice get --endpoints=m3 --print-value-only greeting)" = hello ]
end "m3 is promoted to a voting member. A read from m3 returns \"hello\"."
