// Command bench runs the same workloads on detcd and on stock etcd, and prints the results.
//
// Both run on loopback ports with the same flags. They alternate round by round, so that background
// activity on the machine affects both (run.go). -ops selects the workloads:
//
//   - put, lrange: unary calls in a loop (calls.go, load.go)
//   - backups: puts on detcd with and without --backup-to; not a default (backups.go)
//   - shadow: puts on etcd with a shadow and with a watcher; not a default (shadow.go)
//   - steady: a mixed load at a fixed rate; not a default (steady.go)
//   - nosync: one client's writes with --unsafe-no-fsync, as under envtest (nosync.go)
//   - watch, lease: watchers of one range, and lease renewals (watch.go, lease.go)
//   - failover: a killed or frozen leader (failover.go)
//   - store: memory, snapshot time and restart time by store size (store.go)
//   - kube, beats: Kubernetes objects and node heartbeats (kube.go, heartbeats.go)
//   - features: the CPU time of every feature; must be the only workload (features.go)
//   - size: the maintenance of large stores; must be the only workload (size.go)
//   - gray: a matrix of faults and clients, in namespaces; must be the only workload (gray.go)
//
// The workloads check the responses: a dropped event, a lost lease or a missing key fails the run.
//
// Values are Kubernetes objects, unless -random-values is set (values.go).
//
// -report measures the figures of docs/benchmarks.md, and writes them there, into the README and
// into the table of docs/sizing.md (page.go). -tables selects some of them.
//
// The load generator writes gRPC's HTTP/2 frames itself (rawclient.go, rawstream.go) and decodes
// only the response fields that it needs (scan.go). It shares the cores with the servers, and a
// stock gRPC client costs about as much CPU time as a server. -client=grpc uses the stock client
// for unary calls instead.
//
// -baseline=BINARY adds another build of detcd as a contender in every workload (contender.go), to
// compare a change with the previous build in the same run. -etcd=none makes that faster.
// -mixed=BINARY adds a cluster in which only one member runs that build.
//
// The directory is a separate Go module, to keep its dependencies out of detcd's go.mod. etcd.mod
// pins stock etcd, with the library versions of its release.
//
// Concurrency: each client or stream has one goroutine. They share only a phase and counters, which
// are atomic, or in sizewriter.go behind a mutex.
package main
