// Package raftlog stores a member's Raft log. It writes Raft's storage messages to the WAL,
// implements raft.Storage, and reads old entries back for lagging followers.
//
// In a running member, only this package writes the WAL, the hard state and the durable watermark.
// Other components record snapshots and delete segments through the methods of Log. The package
// exports no field, except those of the constructor arguments Ports and Hooks.
//
// Durability invariants:
//   - A vote or acknowledgement that Raft attaches to a storage message, even one for itself, is
//     delivered only after the entries, snapshot, term and vote of that message and all earlier
//     ones are fsynced. AssertDurable checks this again before one is sent.
//   - One write is in flight at a time. Messages that arrive meanwhile share the next write and its
//     fsync, and complete in the order of their arrival.
//   - After each write, the WAL holds the newest hard state that Raft had handed over when the
//     write began. It follows the entries, so its commit index is never ahead of them.
//   - A new commit index alone causes no write. After a restart it may lag; see AfterCommitSync.
//   - Entries may be released: put into Storage before they are durable. Raft applies them once
//     they are committed: see earlyapply.go. They stay in memory until they are durable.
//   - The watermark is written after the WAL's fsync, so it never claims more than is durable. Its
//     file is synced later, and no response waits for that.
//   - A failed write or fsync halts the member. It is never retried.
//   - Read rejects a WAL that is shorter than the watermark, or that is missing although the member
//     has run before. It changes nothing on disk.
//
// Package wal defines the file format. Package storage writes snapshots, and decides how much of
// the WAL is kept.
//
// A Log must be used on the event loop, and does its I/O on the lanes in Ports. Methods that are
// documented to block are exempt: call them at startup, or from a worker. Behind and SegmentBytes
// may be called by any goroutine.
package raftlog
