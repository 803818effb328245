// Package store holds the versions of keys, and hides where each value is stored: inline in a
// block, in its own allocation, or in a value file. The last two kinds are external values, which
// the API calls External; reading one may wait for the disk. DESIGN.md describes the layout.
//
// The state machine gives versions their meaning. It identifies a key by the id of its chain, and
// sees Versions, their Log, and Changes for snapshots. Version pointers, blocks, handles and
// layouts are private.
//
// # Concurrency
//
// One goroutine at a time, the writer, changes a Store. Others may concurrently read the chains and
// versions that their pinned view references, and their copy of the Log. The package has no locks
// or goroutines. Returned bytes are shared, and are never overwritten.
package store
