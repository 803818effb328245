// Package retryqueue queues, batches, retries and times out requests that wait for a response from
// elsewhere, such as proposals, ReadIndex requests and lease renewals.
//
// A request is queued until the Window has capacity. Queued requests are then packed into a
// numbered Batch, which is sent, and resent while no response arrives. A batch ends when its owner
// finishes or fails it, when its last request times out, or when the window stops. Urgent requests
// go first, then term-scoped ones, then normal ones. Within a class, clients are served
// round-robin.
//
// Invariants:
//   - Each request is answered exactly once: by the window with an error, or by the owner after
//     Finish.
//   - The requests of one client and class enter batches in the order of their arrival.
//   - No two batches share a nonzero number.
//
// A window knows nothing of leaders, terms or the network. Its owner implements Sender, which
// decides what fits into a batch and how it is sent, and matches responses to batches.
//
// A Window must be used only on its owner's event loop. It never calls Request.Done directly, but
// defers the call to the end of the turn. Sender.Send and the body of a loop over batches may end
// any batch.
package retryqueue
