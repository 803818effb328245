//go:build !canary

package state

// canaryStaleReads is true only with the build tag canary. Linearizable reads are then served from
// the local state without any check. This deliberate bug tests the simulator, which must catch it.
const canaryStaleReads = false
