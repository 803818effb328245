// Package statemachine applies the Raft log. The state is etcd's MVCC key-value store, leases,
// alarms, users and roles, cluster members, and the record of applied proposals. DESIGN.md
// describes the packages and files.
//
// A Machine is a pure function of the log: it uses no clock, randomness or map order. Two machines
// that applied the same entries have the same StateHash, and write the same snapshot.
//
// Other packages do the rest:
//
//   - the packages under internal implement log entries, tables, MVCC and searches;
//   - statemachine/store holds the versions of keys, and the locations of their values;
//   - node provides consensus and durability, and proposes NOSPACE alarms;
//   - node/api/call validates requests with this package's Check functions before it proposes them;
//   - node/lease tracks lease deadlines, and node proposes a LeaseRevoke at expiry;
//   - node/watch reads a view's Events for the watchers.
//
// # Concurrency
//
// One goroutine at a time may use a Machine. Any number of goroutines may concurrently read a View
// that they have pinned (View.Acquire, View.Release). The package has no locks or goroutines. The
// byte slices of views and results are shared, and must not be modified.
package statemachine
