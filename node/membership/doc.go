// Package membership manages how members join and leave a cluster.
//
//   - [Bootstrap] decides how a member with an empty or restored data directory initializes its
//     log, and [Admission] responds to its probes at the other members.
//   - [History] keeps members with different data apart.
//   - [Startup] makes a member ready for clients, and [SigningKey] publishes the key that
//     verifies its tokens.
//   - [Changes] validates and proposes membership changes, and [Promotions] promotes learners.
//   - [Removal] stops a removed member, and [Departures] tracks it at the remaining members.
//
// # Invariants
//
// An uninitialized member sends no Raft messages and writes no entries, as it may have lost votes
// and acknowledgements. It exits if its member id belongs to another disk. A change that is
// rejected here was never proposed. A removed member keeps running while the remaining members may
// need its vote. node/members.md explains why these rules are safe.
//
// Package request appends changes to the log, one at a time. Package node applies them, and
// reconfigures Raft and the network.
//
// # Concurrency
//
// All methods and callbacks run on the event loop.
package membership
