//go:build canary

package state

// canaryStaleReads is documented in canary_off.go.
const canaryStaleReads = true
