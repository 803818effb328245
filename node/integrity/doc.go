// Package integrity detects and repairs corruption in a running member.
//
//   - [Scrubber] verifies the checksums of the WAL and the snapshots, and replaces damaged files
//     from memory.
//   - [ValueRepair] verifies the value files, and fetches damaged values from peers.
//   - [Pause] suspends the member while an entry of an old format waits for a damaged value.
//   - [HashCheck] compares the members' state hashes, and raises the CORRUPT alarm.
//   - [CompactionHashes] records etcd's HashKV at each compaction.
//
// # Invariants
//
// A value from a peer is accepted only if it matches the local checksum. A member never guesses the
// result of an entry that depends on a lost value: it exits with [ErrUndecided]. A hash counts as
// correct only if a majority of the voters reports it. A member that exits keeps its data.
//
// The package writes no WAL segment or snapshot itself; packages raftlog and storage do. Damage
// that prevents a start is left to packages boot and offline.
//
// # Concurrency
//
// All methods run on the event loop, except [ValueRepair.ReportDamage], which any goroutine may
// call. Files are read and the history is hashed on lanes.
package integrity
