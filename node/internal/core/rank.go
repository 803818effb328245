package core

// Rank says where a request stands among those that wait in a member.
type Rank struct {
	// Client is whom it is charged to: a user, the name in a certificate, or an address. Clients take
	// turns. Empty: the member itself, or somebody of whom nothing is known.
	Client string
	// Address is where the client is. It is noted beside what it writes; empty: it is the member itself.
	Address string
	// First says that it goes before all that do not: it mends a cluster, or asks how that is.
	First bool
	// Owed says that it ends what an earlier request has begun, such as one that gives a place in a lock's
	// queue back, or the read for a watch's progress. It is not refused for the number of requests
	// that wait: there is one of them at most for each call that was let in.
	Owed bool
	// Local says of a linearizable read that it is not about keys: a shadow does not ask its source.
	Local bool
	// Patience says whether the caller still waits; nil: it always does. See abandoned.go.
	Patience Patience
}

// Patience is a caller's. A member asks for it in its turns, until it has answered.
type Patience interface {
	// Ended is nil until the caller has gone, or its deadline has passed. It does not wait.
	Ended() error
}

// InternalRank is the rank of what a member asks for by itself.
var InternalRank = Rank{First: true, Owed: true, Local: true}
