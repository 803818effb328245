// Command bench puts the same load on detcd and on stock etcd, and prints what each made of it.
//
// Both run on loopback ports with the same flags. The load goes to one, then to the other, round
// after round, so that whatever else the machine does meets both (run.go). -ops chooses among the
// workloads:
//
//   - put, lrange, srange: unary calls in a loop (calls.go, load.go)
//   - backups: puts on detcd with --backup-to and without, if -ops names it (backups.go)
//   - shadow: puts at etcd with a shadow and with a watcher, if -ops names it (shadow.go)
//   - steady: a mixed load at a fixed rate, if -ops names it (steady.go)
//   - nosync: one client's writes with --unsafe-no-fsync, as under envtest (nosync.go)
//   - watch, lease: watchers of one range, and leases that are renewed (watch.go, lease.go)
//   - failover: a leader that is gone (failover.go)
//   - store: memory, backup and start of stores of several sizes (store.go)
//   - kube, beats: the objects of a Kubernetes cluster, and its heartbeats (kube.go, beats.go)
//   - idle: the CPU time of members without clients, if -ops names it (idle.go)
//   - gray: one sick member, in namespaces and in parallel, if -ops names only it (gray.go)
//
// They check what they are sent: a server that drops an event, loses a lease or leaves out a key
// fails the run, however fast it is.
//
// -report measures all that docs/benchmarks.md shows, and writes it there, into the README and into
// the sizing table of docs/sizing.md (page.go).
//
// The load generator writes gRPC's HTTP/2 frames itself (rawclient.go, rawstream.go) and reads of
// answers only what it must (scan.go): generator and servers share the cores, and a stock gRPC
// client costs about as much as the server it asks. -client=grpc takes the stock client for unary
// calls instead.
//
// -baseline=BINARY adds another build of detcd as one more contender in every load (contender.go):
// whoever changes detcd measures with the build from before, in the same run. With -etcd=none that
// takes less time. -mixed=BINARY adds a cluster in which only one member runs that build.
//
// The folder is a Go module of its own, so that what only a benchmark needs never reaches detcd's
// go.mod. Stock etcd is pinned in etcd.mod, with the versions of its libraries that it was released
// with.
//
// Concurrency: one goroutine a client, or a stream; what they share is a phase and counters, all
// atomic.
package main
