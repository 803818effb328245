// Package lease renews and expires leases.
//
// A lease's id, TTL and keys are replicated, but only the leader knows its deadline. Every member
// has a [Client], which sends renewals and TTL queries to the leader in batches. [Leader] responds
// to them, proposes the revocation of expired leases, and proposes checkpoints. A checkpoint logs a
// lease's remaining TTL, so that the next leader does not restart the TTL.
//
// # Invariants
//
//   - The leader responds only after a quorum has confirmed its leadership, by a read that began
//     after the request arrived. A renewal postpones the expiry as soon as it arrives, however.
//   - A renewal is acknowledged only when the log has no checkpoint that would shorten it.
//   - A retransmitted request gets the cached response, and renews nothing.
//   - The leader's deadlines and proposals are valid in one term only.
//   - Lease ids can be reused. So the leader appends no expiry, and no checkpoint other than 0,
//     after an entry that revokes the lease.
//
// [Lessor] keeps the deadlines, package retryqueue queues and retries the client's batches, and
// the state machine applies grants, revocations and checkpoints.
//
// # Concurrency
//
// All methods must be called from the member's event loop. None of them blocks.
package lease
