// Package statemachine is what the replicated log means: etcd's key-value store with its revisions,
// transactions and compaction, leases, alarms, users and roles, cluster members, and the record of
// which proposals were applied already. DESIGN.md describes the packages and files.
//
// A Machine is a pure function of the log. What an entry does depends on the entries before it and on nothing else: no time, no
// randomness, no order of a map. Two machines that applied the same entries have the same StateHash and write the same snapshot.
//
// Others do the rest:
//   - the packages under internal implement log entries, tables, MVCC and searches;
//   - statemachine/store keeps the versions of keys, and knows where their values lie;
//   - node sees to agreement and durability, and proposes the alarm of a full store;
//   - node/call calls the Check functions here before it proposes: they need no state;
//   - node/lessor knows when a lease ends, and node proposes a LeaseRevoke then;
//   - node/watch walks a view's Events for the watchers.
//
// # Concurrency
//
// One goroutine at a time calls the methods of a Machine. Any number of goroutines may read a View while the machine goes on; a reader holds a
// pin on it (View.Acquire, View.Release). Nothing here locks or starts a goroutine. The byte slices of views and results are shared: nobody
// may change them.
package statemachine
