//go:build canary

package state

// canaryStaleReads: see the file without the tag.
const canaryStaleReads = true
