package call

import (
	"errors"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// contender is one call's wait for its turn. A lock and an election are no more than that. Keys under a prefix queue up in the order of their creation. Each key
// is bound to a lease and named for it. The first one holds the lock, or leads. The layout is that of etcd's client library, so clients with that library may
// contend beside these calls.
//
// A step that ran out of time is made again. That is safe: to enter is to create the key if it is not there, so a second try finds the place that the first one
// may have taken. Only cancel, or an answer that is certain, ends the call. (The network may hold an entry back until the key is gone again. Such an entry takes
// a place for nobody, and the end of the lease frees it.)
//
// A call that has waited is told that it holds only after a linearized read has shown that its key is still there: the lease may have ended during the wait
// (etcd's issue 11456).
//
// Calls with the same lease share one place, and one key. A client that lost its connection and comes back makes such calls. The end of one call must not delete
// the key while the client of another one has been told that it holds. So every entry writes the key, also where the lease has a place already. (etcd leaves such a key
// as it is.) A call that ends deletes the key only if no other call has written it since (withdraw). A call whose turn has come writes the key once more if another
// call has written it since (takeOver).
//
// It belongs to its member's turns. A member that stops does not end a wait: whoever drives the member answers those who wait.
type contender struct {
	gate       *Gate
	member     Replica
	caller     Caller
	prefix     []byte
	lease      int64
	value      []byte
	expiredErr error // the answer where the key is gone while it waits
	// respond answers the call, once: with an error, or with the header of the answer that showed that the place is the first one.
	respond func(*pb.ResponseHeader, error)

	ownsLease         bool   // the lease was granted for this call alone
	key               []byte // of the place
	createRev, modRev int64  // of the key, as this call entered; 0: it did not, as far as it knows
	keyShared         bool   // the place was the first one already as this call entered: another may have been told so

	header                     *pb.ResponseHeader // of the entry
	alreadyQueued              bool               // the lease had its place already, so that the entry gave its key a new value
	ownWatch, predecessorWatch *watch.Interest    // in the key, and in the one before it in the queue
	predecessorKey             string

	proposing, reading bool // what is under way
	canceled, finished bool
	// attemptsLeft is how often a cancelled call still tries to learn what came of its proposal, or to give its place back.
	attemptsLeft int
}

// sessionTTL is the TTL of the lease that a call without one gets, in seconds; etcd's client library's.
const sessionTTL = 60

// cleanupAttempts is the patience of a cancelled call.
const cleanupAttempts = 3

// start begins the call, in a turn.
func (c *contender) start(method string) (cancel func()) {
	c.attemptsLeft = cleanupAttempts
	c.gate.admit(c.caller, c.member, method, nil, func(caller Caller, err error) {
		c.caller = caller
		c.caller.Patience = nil // it must learn what came of its entry, and take that back: see cancel
		switch {
		case c.finished: // cancelled while it waited for a leader
		case err != nil:
			c.finish(nil, err)
		case c.lease != 0:
			c.enqueue()
		default:
			c.grantLease()
		}
	})
	return c.cancel
}

var markCancelEnqueuing = mark.Rare("a lock or a campaign is cancelled while its entry into the queue is under way")

// cancel gives the place back; then the call ends with ErrGRPCCanceled. It does nothing where the call is over.
func (c *contender) cancel() {
	if c.finished || c.canceled {
		return
	}
	c.canceled = true
	markCancelEnqueuing.HitIf(c.proposing)
	if !c.proposing { // else the answer to that goes on from here
		c.fail(rpctypes.ErrGRPCCanceled)
	}
}

var markEnqueueRetried = mark.Rare("nobody knows whether a lock or a campaign has entered the queue: it tries again")

// doWithRetry makes a request on a contender's way, again and again while nobody knows whether it was applied. Where the contender is cancelled meanwhile it still tries,
// as often as patience says, to learn what came of the request: it may have a place to give back. request makes each try anew, as a request belongs to the member.
func doWithRetry[Req, Resp any](c *contender, u *Unary[Req, Resp], newRequest func() Req, next func(Resp)) {
	doWithRetryOn(c.member, c, u, newRequest, next)
}

// doWithRetryOn makes the first try through a member that may refuse it. The next ones are owed: what the first one did must be known.
func doWithRetryOn[Req, Resp any](member Replica, c *contender, u *Unary[Req, Resp], newRequest func() Req, next func(Resp)) {
	c.proposing = true
	Do(c.gate, member, c.caller, u, newRequest(), func(resp Resp, o *Outcome, err error) {
		c.proposing = false
		unknown := err != nil && o.Applied.Index == 0 && isTimeout(err)
		if c.canceled {
			c.attemptsLeft--
		}
		switch {
		case err == nil:
			next(resp)
		case unknown && (!c.canceled || c.attemptsLeft > 0):
			markEnqueueRetried.Hit()
			doWithRetryOn(exemptReplica{c.member}, c, u, newRequest, next)
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		default:
			c.fail(err)
		}
	})
}

// isTimeout says that an error is the end of a member's patience, not a refusal.
func isTimeout(err error) bool {
	return errors.Is(err, node.ErrNotProposed) || errors.Is(err, rpctypes.ErrGRPCTimeout) || errors.Is(err, rpctypes.ErrGRPCTimeoutDueToLeaderFail) ||
		errors.Is(err, rpctypes.ErrGRPCTimeoutDueToConnectionLost)
}

// grantLease gets a lease for a call that has none.
func (c *contender) grantLease() {
	doWithRetry(c, &LeaseGrant, sessionLeaseRequest, func(resp *pb.LeaseGrantResponse) {
		c.lease, c.ownsLease = resp.GetID(), true
		if c.canceled {
			c.fail(rpctypes.ErrGRPCCanceled)
			return
		}
		c.enqueue()
	})
}

var (
	markAlreadyQueued = mark.Rare("a lease enters a queue in which it has a place")
	markAlreadyOwner  = mark.Rare("a lease asks for a lock that it holds, or to be elected where it leads")
)

// enqueue takes a place in the queue, or the one that the lease has.
func (c *contender) enqueue() {
	c.key = strconv.AppendInt(c.prefix[:len(c.prefix):len(c.prefix)], c.lease, 16)
	doWithRetry(c, &Txn, c.enqueueTxn, func(resp *pb.TxnResponse) {
		c.header = resp.GetHeader()
		ops := resp.GetResponses()
		c.createRev, c.modRev = c.header.GetRevision(), c.header.GetRevision()
		if c.alreadyQueued = !resp.GetSucceeded(); c.alreadyQueued {
			markAlreadyQueued.Hit()
			c.createRev = ops[0].GetResponseRange().GetKvs()[0].GetCreateRevision()
		}
		isOwner := ops[len(ops)-1].GetResponseRange().GetKvs()[0].GetCreateRevision() == c.createRev
		c.keyShared = isOwner && c.alreadyQueued
		markAlreadyOwner.HitIf(c.keyShared)
		switch {
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		case isOwner:
			c.finish(c.header, nil) // as of its place in the log
		default:
			c.checkPosition(false)
		}
	})
}

// enqueueTxn is the request that takes a place. Its answer has no values: with one that is damaged here
// the answer would be an error, and the call would not know the place that it has to give back.
func (c *contender) enqueueTxn() *pb.TxnRequest {
	own, oldest := &pb.RangeRequest{Key: c.key}, firstCreatedRequest(c.prefix)
	own.KeysOnly, oldest.KeysOnly = true, true
	get, put, first := rangeOp(own), putOp(c.key, c.value, c.lease), rangeOp(oldest)
	return &pb.TxnRequest{
		Compare: []*pb.Compare{revisionEquals(pb.Compare_CREATE, c.key, 0)},
		Success: []*pb.RequestOp{put, first},
		Failure: []*pb.RequestOp{get, put, first},
	}
}

// checkLinearized looks whether it is this place's turn, in the state as it is now.
func (c *contender) checkLinearized() {
	if c.reading || c.proposing || c.finished {
		return
	}
	c.reading = true
	c.member.Linearize(c.caller.rank(), func(v *statemachine.View, err error) {
		c.reading = false
		if err == nil {
			v.Release() // it is only the promise that any later one is new enough
		}
		switch {
		case c.finished:
		case err == nil:
			c.checkPosition(true)
		case isTimeout(err):
			c.checkLinearized()
		default:
			c.fail(err)
		}
	})
}

var (
	markKeyGone           = mark.Rare("the lease of a lock or a campaign ends while it waits")
	markPredecessorGone   = mark.New("in a queue, the one before goes, and there is another before that")
	markTakenOver         = mark.Rare("a lock or a campaign comes to its turn in a place that a later call has written anew")
	markPermissionRevoked = mark.Rare("a lock or a campaign comes to its turn, and its caller may not have it any more")
)

// checkPosition finds the place in the newest view: gone, the first, or behind another, for which it waits then. current says that the view
// is linearized.
func (c *contender) checkPosition(linearized bool) {
	// Marks are taken first: a view acquired after that holds all that made them.
	for _, i := range []*watch.Interest{c.ownWatch, c.predecessorWatch} {
		if i != nil {
			i.Take()
		}
	}
	v := c.member.AcquireView()
	defer v.Release()
	kv := firstKeyAtHead(v, &pb.RangeRequest{Key: c.key})
	if kv.GetCreateRevision() != c.createRev {
		markKeyGone.Hit()
		c.modRev = 0 // there is nothing to give back
		c.fail(c.expiredErr)
		return
	}
	predecessor := firstKeyAtHead(v, &pb.RangeRequest{
		Key: c.prefix, RangeEnd: prefixEnd(c.prefix), Limit: 1, KeysOnly: true, MaxCreateRevision: c.createRev - 1,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND,
	})
	// Who may not enter the queue by now is told so, not that it holds.
	authErr := v.Access(c.caller.Caller).Txn(c.enqueueTxn())
	switch {
	case linearized && authErr != nil:
		markPermissionRevoked.Hit()
		c.caller = Caller{Caller: statemachine.Itself}.forNestedCalls() // the caller may not even give the place back
		c.fail(authErr)
	case predecessor != nil:
		markPredecessorGone.HitIf(c.predecessorWatch != nil && c.predecessorKey != string(predecessor.GetKey()))
		c.watchKeys(string(predecessor.GetKey()), v.Revision())
	case linearized && kv.GetModRevision() != c.modRev:
		markTakenOver.Hit()
		c.takeOver()
	case linearized:
		c.finish(newHeader(c.member.Status(), v.Revision()), nil)
	default:
		c.checkLinearized()
	}
}

// takeOver writes the key once more, where another call with the same lease has entered since this one. This call's client is about to be told that it holds, and the
// end of the other call would delete the key. The other call loses nothing by this: its client has been told that it holds, or it takes over in its turn.
func (c *contender) takeOver() {
	request := func() *pb.TxnRequest {
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: c.key, IgnoreValue: true, Lease: c.lease}}
		return &pb.TxnRequest{
			Compare: []*pb.Compare{revisionEquals(pb.Compare_CREATE, c.key, c.createRev)},
			Success: []*pb.RequestOp{{Request: put}},
		}
	}
	doWithRetry(c, &Txn, request, func(resp *pb.TxnResponse) {
		c.keyShared = true
		switch {
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		case !resp.GetSucceeded():
			c.fail(c.expiredErr)
		default:
			c.finish(resp.GetHeader(), nil)
		}
	})
}

// watchKeys has the call woken by a change, after revision seen, of its own key or of the key before it.
func (c *contender) watchKeys(predecessorKey string, seenRev int64) {
	hub := c.member.Watch()
	if c.ownWatch == nil {
		c.ownWatch = watch.NewInterest(c.key, nil, c.checkLinearized)
		hub.Attach(c.ownWatch, seenRev+1)
	}
	if c.predecessorWatch != nil && c.predecessorKey == predecessorKey {
		return
	}
	if c.predecessorWatch != nil {
		hub.Detach(c.predecessorWatch)
	}
	c.predecessorWatch, c.predecessorKey = watch.NewInterest([]byte(predecessorKey), nil, c.checkLinearized), predecessorKey
	hub.Attach(c.predecessorWatch, seenRev+1)
}

// fail gives the place back, as far as that can be done, and ends the call.
func (c *contender) fail(err error) {
	c.stopWatching()
	c.cleanUp(func() { c.finish(nil, err) })
}

// cleanUp removes what only this call knows of: the lease, if that was granted for this call, or the key, if no other call has entered with the same lease since.
func (c *contender) cleanUp(done func()) {
	switch {
	case c.ownsLease:
		cleanUpWithRetry(c, &LeaseRevoke, func() *pb.LeaseRevokeRequest { return &pb.LeaseRevokeRequest{ID: c.lease} }, done)
	case c.modRev != 0 && !c.keyShared:
		cleanUpWithRetry(c, &Txn, func() *pb.TxnRequest {
			return &pb.TxnRequest{
				Compare: []*pb.Compare{revisionEquals(pb.Compare_MOD, c.key, c.modRev)},
				Success: []*pb.RequestOp{deleteOp(c.key)},
			}
		}, done)
	default:
		done()
	}
}

var markCleanupRetried = mark.Rare("nobody knows whether a place in a queue was given back: the call tries again")

// cleanUpWithRetry makes a request that removes something, and again while nobody knows whether it was applied and there is patience left. A member with much to do does not refuse it:
// the place would stay for as long as the lease lives, and all others would wait behind it.
func cleanUpWithRetry[Req, Resp any](c *contender, u *Unary[Req, Resp], newRequest func() Req, done func()) {
	Do(c.gate, exemptReplica{c.member}, c.caller, u, newRequest(), func(_ Resp, o *Outcome, err error) {
		c.attemptsLeft--
		if err != nil && o.Applied.Index == 0 && isTimeout(err) && c.attemptsLeft > 0 {
			markCleanupRetried.Hit()
			cleanUpWithRetry(c, u, newRequest, done)
			return
		}
		done()
	})
}

func (c *contender) finish(h *pb.ResponseHeader, err error) {
	c.stopWatching()
	c.respond(h, err)
}

// stopWatching has nothing wake the call any more.
func (c *contender) stopWatching() {
	c.finished = true
	for _, i := range []*watch.Interest{c.ownWatch, c.predecessorWatch} {
		if i != nil {
			c.member.Watch().Detach(i)
		}
	}
	c.ownWatch, c.predecessorWatch = nil, nil
}

// sessionLeaseRequest asks for the lease of a call that has none. The member chooses its id.
func sessionLeaseRequest() *pb.LeaseGrantRequest { return &pb.LeaseGrantRequest{TTL: sessionTTL} }
