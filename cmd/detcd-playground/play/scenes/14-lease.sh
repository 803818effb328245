# title: Leases and leader failover
export ETCDCTL_ENDPOINTS=$(follower)
lease=$(as alice lease grant 5 | cut -d ' ' -f 2)
given as alice put --lease=$lease workers/alice alive
as alice lease keep-alive $lease &
renewals=$!
as bob watch --prefix workers/ &
sleep 0.3
given saw "call alice m.: renew" "return ok alice: 5 s from now"
given [ $(count "apply m.: .*grant lease $lease") = 3 ]
given [ $(leader) = $L ]
say "alice keeps a key alive on a lease with a 5-second TTL. The lease is replicated, but only the leader, $L, tracks its deadline."
sleep 2
deadline=$(of alice Ends)
given fault crash $L
sleep 0.001
given [ $(of alice Ends) = 0 ]
say "$L crashes, and the deadline is lost. Leases cannot expire without a leader."
N=$(leader)
sleep 0.2
given never "return ok alice"
given [ $(of alice Ends) -gt $deadline ]
say "The new leader, $N, does not know the time of the last keep-alive, so it restarts the TTL. A lease may expire late, but never early."
mend
sleep 4
given [ "$(as bob get --print-value-only workers/alice)" = alive ]
given kill -9 $renewals
say "The key has survived the failover. Now alice's process crashes."
upon "told bob"
given saw "apply $N: .*revoke lease $lease" "told bob: workers/alice deleted"
given [ $(leader) = $N ]
end "The lease expires. $N revokes it through the Raft log, and bob's watch receives the delete event."
