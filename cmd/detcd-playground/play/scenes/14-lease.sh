# title: A lease outlives its leader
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
say "alice has a key on a lease of 5 seconds, which she renews. All members know the lease, but only $L counts its time."
sleep 2
deadline=$(of alice Ends)
given fault crash $L
sleep 0.001
given [ $(of alice Ends) = 0 ]
say "$L is gone, and its deadline with it. Without a leader no lease ends."
N=$(leader)
sleep 0.2
given never "return ok alice"
given [ $(of alice Ends) -gt $deadline ]
say "$N leads. It can't know when alice last renewed, so it begins the count anew: a lease may end late, but never early."
mend
sleep 4
given [ "$(as bob get --print-value-only workers/alice)" = alive ]
given kill -9 $renewals
say "The key is still there. Now alice herself dies."
upon "told bob"
given saw "apply $N: .*revoke lease $lease" "told bob: workers/alice deleted"
given [ $(leader) = $N ]
end "Her time is over. $N has ended the lease by an entry in the log, and bob's watch tells him that the key is deleted."
