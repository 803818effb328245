package core

// Priority determines how a request is admitted and scheduled among a member's pending requests.
type Priority struct {
	// Client is the account that the request is charged to: a user, the name in a certificate, or
	// an address. Clients are served round-robin. It is empty for the member itself, and for an
	// unknown client.
	Client string
	// Address is the client's network address, which is recorded with its writes. It is empty for
	// the member itself.
	Address string
	// Urgent gives priority to a request that repairs the cluster or queries its health.
	Urgent bool
	// FollowUp marks a request that completes an earlier one, such as the removal of a waiter from
	// a lock's queue, or the read for a watch's progress. It is exempt from the limit on pending
	// requests, since each admitted call makes at most one.
	FollowUp bool
	// Local marks a linearizable read that does not concern keys. A shadow serves it without
	// querying its source.
	Local bool
	// Retries marks a linearizable read that is repeated after an error, so a member with a stalled
	// disk may fail it early.
	Retries bool
	// Cancellation signals cancellation. If it is nil, the caller never gives up.
	Cancellation Cancellation
}

// Cancellation is a request's cancellation signal, like a context's Err. The member polls it on the
// event loop until it has responded.
type Cancellation interface {
	// Ended returns nil until the caller has cancelled or its deadline has passed. It does not
	// block.
	Ended() error
}

// InternalPriority is the Rank of the member's own requests.
var InternalPriority = Priority{Urgent: true, FollowUp: true, Local: true}
