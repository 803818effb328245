// Package store keeps the versions of keys, and is alone in knowing where a value lies: in a block
// of memory, in memory of its own, or in a file. DESIGN.md shows how.
//
// Its user, package statemachine, gives versions their meaning. It names a key by the number of
// its chain, and sees a Version, a Log of them in order, and a Change for snapshots. Of a version's
// value it learns one thing: whether that is Outside, so that reading it may wait for the disk.
// Places, blocks, outlines, slots and the forms of a version never leave this package.
//
// # Concurrency
//
// One goroutine at a time, the machine, changes a Store. Others may read meanwhile: chains and
// versions that their pinned view leads to, and their copy of the Log. Nothing here locks or starts
// a goroutine. The bytes that a version hands out are shared, and are never written again.
package store
