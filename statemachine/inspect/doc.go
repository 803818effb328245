// Package inspect implements detcd's own read-only queries on keys: search by pattern, storage
// usage by prefix, and the history of a key. All of them read an mvcc.View, which the caller keeps
// pinned.
//
// Invariants:
//   - No query changes replicated state, and writes do no work for any query.
//   - Find and Usage neither name nor count a key outside their Filter. The caller of History
//     checks the permission for its key.
//   - Sizes and matches exclude versions that a compaction has hidden, whether or not they are
//     removed yet.
//   - A UsageCache affects the cost of a query, but never its result.
//
// Any goroutine may run a query. The package has no clock: a long query calls a ContinueFunc at
// intervals, which may throttle or cancel it.
package inspect
