// Package request takes a member's writes to the Raft log, and serves its linearizable reads.
//
// [Proposals] batches the member's own writes, forwards them to the leader, retries them, and
// responds when they are applied. [Appender] is the leader's side: it appends the batches of all
// members to the Raft log. [Reads] serves linearizable reads with Raft's ReadIndex. [Backlog]
// reports the clients whose requests queue up.
//
// # Invariants
//
//   - Each request gets exactly one response.
//   - A batch is identified by its origin: member, incarnation and sequence number. Once it has
//     been sent, its content does not change, so the state machine can deduplicate retries.
//   - A request whose caller has given up is never sent again.
//   - A term-scoped proposal enters the log in the term in which it was made, or never.
//   - A leader has at most one unapplied membership change in its log. It appends none before it
//     has applied an entry of its own term.
//   - A linearizable read sees every write that was acknowledged before the read began.
//   - A member halts if it finds a batch of its own incarnation that it has not proposed. Its data
//     directory is an old copy.
//
// Queueing, fairness, retry timers and timeouts are left to package retryqueue. Package node
// applies the committed entries, and passes their results to [Proposals.Respond]. Requests are
// validated and authorized before they arrive here.
//
// # Concurrency
//
// All methods must be called from the member's event loop. Only the reads of value files run
// outside it, in Ports.ValueLane, on a pinned view.
package request
