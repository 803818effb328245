// Package shadow runs a member as part of a shadow: a cluster that replicates another cluster, the
// source, through etcd's client API. node/shadow/DESIGN.md describes the design.
//
// [Shadow] starts the replication, and runs it at the leader. [SourceReads] serves linearizable
// reads at every member. [Leader] does the copying, replication, comparison and promotion.
//
// # Invariants
//
// A Leader lives for one term at most. A linearizable read reflects every write that the
// source acknowledged before the read began. The source's revision counts only if this cluster
// still follows it afterwards. A member whose --follow flag contradicts its cluster exits with
// [ErrFollowFlag].
//
// # Concurrency
//
// All methods run on the event loop, and so do the callbacks of port.Source. Blocking work runs on
// a lane.
package shadow
