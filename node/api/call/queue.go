package call

import (
	"errors"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// contender is one Lock or Campaign call that waits in a queue. The queue consists of the keys
// directly under a prefix, by create revision. Each key is attached to a lease and named after it.
// The first key holds the lock, or leads. The layout is that of etcd's client library, whose users
// can join the same queue.
//
// A step that times out is retried. That is safe, because enqueuing creates the key only if it is
// missing, so a retry finds the key of an earlier attempt. Only cancel or a definite result ends
// the call. (The network may delay a proposal until the key is deleted again. It then creates an
// orphaned key, which lasts until the lease expires.)
//
// A call that has waited succeeds only after a linearizable read shows that its key still exists,
// as the lease may have expired meanwhile (etcd's issue 11456).
//
// Calls with the same lease share one key, for example after a client reconnects. One such call
// must not delete the key after another has succeeded. So enqueuing always writes the key, even if
// it exists (etcd leaves it unchanged). A failing call deletes the key only if no other call has
// written it since (cleanUp). A call at the front rewrites the key if another call has written it
// since (takeOver).
//
// A contender belongs to the event loop. A stopping member does not end the wait: the call must be
// drained before that (Context.Draining), while its key can still be deleted.
type contender struct {
	admitter   *Admitter
	member     Replica
	caller     Caller
	context    Context // the caller's; may be nil
	prefix     []byte
	lease      int64
	value      []byte
	expiredErr error // returned if the key is deleted during the wait
	// respond is called once: with an error, or with a header at which the key was first in the
	// queue.
	respond func(*pb.ResponseHeader, error)

	ownsLease bool   // the lease was granted for this call alone
	key       []byte // in the queue
	// createRev and modRev are the key's revisions after enqueuing. They are 0 until enqueuing is
	// known to have succeeded.
	createRev, modRev int64
	// keyShared is set if another call may have succeeded with the key, which then stays.
	keyShared bool

	header *pb.ResponseHeader // of the enqueuing transaction
	// alreadyQueued is set if the key existed, so enqueuing only updated its value.
	alreadyQueued bool

	ownWatch, predecessorWatch *watch.WatchedRange
	predecessorKey             string

	proposing, reading bool // the operation in flight
	canceled, finished bool
	// attemptsLeft bounds the retries to learn a cancelled proposal's outcome, and to clean up.
	attemptsLeft int
}

func (c *contender) drainErr() error {
	if c.context == nil {
		return nil
	}
	return c.context.Draining()
}

// sessionTTL is the TTL, in seconds, of the lease granted to a call without one, as in clientv3.
const sessionTTL = 60

// cleanupAttempts is the initial contender.attemptsLeft.
const cleanupAttempts = 3

// start begins the call, on the event loop.
func (c *contender) start(method string) (cancel func()) {
	c.attemptsLeft = cleanupAttempts
	c.context = c.caller.Context
	c.admitter.admit(c.caller, c.member, method, nil, func(caller Caller, err error) {
		c.caller = caller
		c.caller.Context = nil // a proposal's outcome is needed to undo it: see cancel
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

var markCancelEnqueuing = mark.Rare("a lock or campaign is cancelled during a proposal")

// cancel leaves the queue, and then ends the call with ErrGRPCCanceled. It does nothing if the call
// has finished. A draining call that is not waiting continues: see checkPosition.
func (c *contender) cancel() {
	if c.finished || c.canceled {
		return
	}
	if err := c.drainErr(); err != nil {
		if c.predecessorWatch != nil && !c.proposing {
			c.fail(err)
		}
		return
	}
	c.canceled = true
	markCancelEnqueuing.HitIf(c.proposing)
	if !c.proposing { // otherwise the proposal's callback continues
		c.fail(rpctypes.ErrGRPCCanceled)
	}
}

var markEnqueueRetried = mark.Rare("a lock or campaign retries after an unknown outcome")

// doWithRetry makes a nested call, and retries while its outcome is unknown. After a cancellation
// it retries only while attemptsLeft allows, as there may be a key to delete. Each attempt gets a
// new request, because the member takes ownership of it.
func doWithRetry[Req, Resp any](c *contender, u *Unary[Req, Resp], newRequest func() Req, next func(Resp)) {
	doWithRetryOn(c.member, c, u, newRequest, next)
}

// doWithRetryOn makes the first attempt on member, which may refuse it under load. Retries are
// exempt from that, as the outcome must become known.
func doWithRetryOn[Req, Resp any](member Replica, c *contender, u *Unary[Req, Resp], newRequest func() Req, next func(Resp)) {
	c.proposing = true
	Do(c.admitter, member, c.caller, u, newRequest(), func(resp Resp, o *Outcome, err error) {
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

// isTimeout reports whether err is a member's timeout rather than a refusal.
func isTimeout(err error) bool {
	return errors.Is(err, core.ErrNotProposed) || errors.Is(err, rpctypes.ErrGRPCTimeout) || errors.Is(err, rpctypes.ErrGRPCTimeoutDueToLeaderFail) ||
		errors.Is(err, rpctypes.ErrGRPCTimeoutDueToConnectionLost)
}

// isDenial reports whether err is one of statemachine.Access.
func isDenial(err error) bool {
	return errors.Is(err, rpctypes.ErrGRPCPermissionDenied) ||
		errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// grantLease gets a lease for a call that has none.
func (c *contender) grantLease() {
	doWithRetry(c, &LeaseGrant, sessionLeaseRequest, func(resp *pb.LeaseGrantResponse) {
		c.lease = resp.GetID()
		c.ownsLease = true
		if c.canceled {
			c.fail(rpctypes.ErrGRPCCanceled)
			return
		}
		c.enqueue()
	})
}

var (
	markAlreadyQueued = mark.Rare("a lock or campaign finds its lease already queued")
	markAlreadyOwner  = mark.Rare("a lock or campaign finds its lease already first in the queue")
)

// enqueue creates the lease's key, or takes its existing position in the queue.
func (c *contender) enqueue() {
	c.key = strconv.AppendInt(c.prefix[:len(c.prefix):len(c.prefix)], c.lease, 16)
	doWithRetry(c, &Txn, c.enqueueTxn, func(resp *pb.TxnResponse) {
		c.header = resp.GetHeader()
		ops := resp.GetResponses()
		c.createRev, c.modRev = c.header.GetRevision(), c.header.GetRevision()
		c.alreadyQueued = !resp.GetSucceeded()
		if c.alreadyQueued {
			markAlreadyQueued.Hit()
			c.createRev = ops[0].GetResponseRange().GetKvs()[0].GetCreateRevision()
		}
		isOwner := ops[len(ops)-1].GetResponseRange().GetKvs()[0].GetCreateRevision() == c.createRev
		c.keyShared = c.alreadyQueued && (isOwner || c.headsQueueAt(c.header.GetRevision()))
		markAlreadyOwner.HitIf(c.keyShared)
		switch {
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		case isOwner:
			c.finish(c.header, nil) // as of the transaction's revision
		default:
			c.checkPosition(false)
		}
	})
}

// headsQueueAt reports whether the key was first in the queue at a revision, or at the oldest one
// that is left. The enqueuing transaction cannot tell if it finds an older key of another queue.
func (c *contender) headsQueueAt(rev int64) bool {
	v := c.member.AcquireView()
	defer v.Release()
	return v.QueueHead(c.prefix, max(rev, v.CompactRevision())).GetCreateRevision() == c.createRev
}

// enqueueTxn returns the transaction that joins the queue. It reads no values: a damaged one would
// fail the response, and the call would not know the key that it must delete.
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

// checkLinearized checks the key's position after a linearizable read.
func (c *contender) checkLinearized() {
	if c.reading || c.proposing || c.finished {
		return
	}
	c.reading = true
	c.member.Linearize(c.caller.queuePriority(), func(v *statemachine.View, err error) {
		c.reading = false
		if err == nil {
			v.Release() // it only guarantees that later views are new enough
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
	markKeyGone           = mark.Rare("a waiting lock or campaign loses its key")
	markPredecessorGone   = mark.New("a waiting lock or campaign gets a new predecessor")
	markTakenOver         = mark.Rare("a lock or campaign takes over a key that a later call rewrote")
	markPermissionRevoked = mark.Rare("a waiting lock or campaign loses its permission")
)

// checkPosition checks in the newest view whether the key is gone, is first, or must wait for a
// predecessor. linearized is set if the view has all acknowledged writes.
func (c *contender) checkPosition(linearized bool) {
	// Take the marks first, so that the view contains every marked event.
	for _, i := range []*watch.WatchedRange{c.ownWatch, c.predecessorWatch} {
		if i != nil {
			i.Take()
		}
	}
	v := c.member.AcquireView()
	defer v.Release()
	kv := currentKey(v, c.key)
	if kv.GetCreateRevision() != c.createRev {
		markKeyGone.Hit()
		c.modRev = 0 // there is no key to delete
		c.fail(c.expiredErr)
		return
	}
	predecessor := v.QueuePredecessor(c.prefix, c.createRev)
	// A caller that has lost its permission must not get the lock.
	authErr := v.Access(c.caller.Caller).Txn(c.enqueueTxn())
	drainErr := c.drainErr()
	switch {
	case linearized && authErr != nil:
		markPermissionRevoked.Hit()
		c.fail(authErr)
	case predecessor != nil && drainErr != nil:
		c.fail(drainErr)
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

// takeOver rewrites the key after another call with the same lease has enqueued. This call is about
// to succeed, and the other call's cleanup would delete the key. The other call loses nothing: it
// has already succeeded, or takes over later.
func (c *contender) takeOver() {
	newRequest := func() *pb.TxnRequest {
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: c.key, IgnoreValue: true, Lease: c.lease}}
		return &pb.TxnRequest{
			Compare: []*pb.Compare{revisionEquals(pb.Compare_CREATE, c.key, c.createRev)},
			Success: []*pb.RequestOp{{Request: put}},
		}
	}
	doWithRetry(c, &Txn, newRequest, func(resp *pb.TxnResponse) {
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

// watchKeys wakes the call when its own key or its predecessor's changes after seenRev.
func (c *contender) watchKeys(predecessorKey string, seenRev int64) {
	registry := c.member.Watch()
	if c.ownWatch == nil {
		c.ownWatch = watch.NewWatchedRange(c.key, nil, c.checkLinearized)
		registry.Attach(c.ownWatch, seenRev+1)
	}
	if c.predecessorWatch != nil && c.predecessorKey == predecessorKey {
		return
	}
	if c.predecessorWatch != nil {
		registry.Detach(c.predecessorWatch)
	}
	c.predecessorWatch = watch.NewWatchedRange([]byte(predecessorKey), nil, c.checkLinearized)
	c.predecessorKey = predecessorKey
	registry.Attach(c.predecessorWatch, seenRev+1)
}

// fail leaves the queue as far as possible, and ends the call.
func (c *contender) fail(err error) {
	c.stopWatching()
	c.cleanUp(func() { c.finish(nil, err) })
}

// cleanUp removes state that only this call uses: the lease if it was granted for this call, or the
// key if no other call has written it since.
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

var markCleanupRetried = mark.Rare("a lock or campaign retries its cleanup after a timeout")

// cleanUpWithRetry makes a cleanup request, and retries while its outcome is unknown and attempts
// are left. An overloaded member does not refuse it, as the key would block the queue until its
// lease expires. For the same reason, the member repeats it in its own name if the caller's token
// or permission has lapsed during the wait.
func cleanUpWithRetry[Req, Resp any](c *contender, u *Unary[Req, Resp], newRequest func() Req, done func()) {
	Do(c.admitter, exemptReplica{c.member}, c.caller, u, newRequest(), func(_ Resp, o *Outcome, err error) {
		if isDenial(err) && c.caller.Caller != statemachine.MemberCaller {
			c.caller = Caller{Caller: statemachine.MemberCaller}.forNestedCalls()
			cleanUpWithRetry(c, u, newRequest, done)
			return
		}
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

// stopWatching marks the call as finished, and detaches its watches.
func (c *contender) stopWatching() {
	c.finished = true
	for _, i := range []*watch.WatchedRange{c.ownWatch, c.predecessorWatch} {
		if i != nil {
			c.member.Watch().Detach(i)
		}
	}
	c.ownWatch = nil
	c.predecessorWatch = nil
}

// sessionLeaseRequest requests a lease for a call that has none. The member chooses its id.
func sessionLeaseRequest() *pb.LeaseGrantRequest { return &pb.LeaseGrantRequest{TTL: sessionTTL} }
