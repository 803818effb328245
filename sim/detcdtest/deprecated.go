//go:build !wasm || detcd_replay

package detcdtest

// ExpireLeases is the former name of [RevokeLeases].
//
// Deprecated: Use RevokeLeases. A lease that expires has lasted its TTL, and these have not.
const ExpireLeases Fault = "expire-leases"

// ExpireLeases is the former name of [Cluster.RevokeLeases].
//
// Deprecated: Use RevokeLeases.
func (c *Cluster) ExpireLeases() {
	c.t.Helper()
	c.RevokeLeases()
}
