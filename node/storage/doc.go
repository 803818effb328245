// Package storage owns a member's snapshots and value files, and decides how much of the WAL is
// retained. It takes snapshots, moves large values from memory to files, sends snapshots to
// followers and ingests the leader's, retains history for point-in-time recovery, frees the memory
// of compacted revisions, and deletes the files that nothing references.
//
// Other layers use Storage and Transfers. The background tasks behind them refer to each other in
// cycles, and are private.
//
// # Invariants
//
//   - A value is written to a file, the file is synced, a snapshot that references the value
//     becomes durable, and the WAL records that snapshot. Only then may the WAL entry that contains
//     the value be deleted.
//   - No snapshot on disk references a deleted value file: snapshots are deleted first.
//   - The WAL keeps every entry after the latest snapshot. Older entries are kept for followers,
//     backups and retained history, within limits.
//   - A local snapshot and a received one are never written at the same time.
//   - A snapshot that cannot be written does not halt the member, because the WAL holds the same
//     data. Neither does a full disk under the value files. Any other failure to write or sync a
//     value file does.
//
// # Left to other packages
//
// Package raftlog writes and deletes WAL segments. Packages snapshot, values and entrytimes define
// the file formats, and package transfer the protocol between peers. Package integrity finds and
// repairs damage. Package space decides what may be written to a nearly full disk, and how much
// must be deleted. Package quota raises the NOSPACE alarm.
//
// # Concurrency
//
// All methods must be called from the event loop. Those documented as blocking are called only
// before the loop starts or after it ends. While the member runs, all writes and deletions of
// snapshots and value files run in order on Ports.SnapshotLane, so a deletion never overtakes a
// write.
package storage
