// Package mvcc implements etcd's multi-version key-value model on top of package store: revisions,
// ranges, watch events, compaction and HashKV. It knows nothing of leases, permissions, alarms or
// the Raft log. A write returns the version that it replaced, and the caller updates its own state.
//
// A Keyspace is the mutable state. Keyspace.Publish returns a View of it in O(1). Both answer
// queries through a Reader.
//
// The versions of a key form a chain, newest first. Two trees map keys to chains: one for live
// keys, and one for deleted keys that are still readable at an older revision. The event log lists
// all versions from the compact revision on, in revision order.
//
// Invariants:
//   - Only this package adds or removes versions, and changes the trees or the revisions.
//   - A key is in at most one of the two trees.
//   - All writes of a transaction share one revision, which becomes visible at Commit.
//   - A view never changes. Compaction hides old revisions at once, but removes a version only when
//     no view in use can read it. The caller tracks which views are in use.
//   - Query results do not depend on the progress of that removal, or on where a value is stored.
//   - Returned keys and values share memory with the store, and must not be modified.
//
// One goroutine at a time may use a Keyspace and its Reader. Any goroutine may read a View.
package mvcc
