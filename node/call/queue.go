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
	gate    *Gate
	member  Replica
	who     Caller
	prefix  []byte
	lease   int64
	value   []byte
	expired error // the answer where the key is gone while it waits
	// settle answers the call, once: with an error, or with the header of the answer that showed that the place is the first one.
	settle func(*pb.ResponseHeader, error)

	granted     bool   // the lease was granted for this call alone
	key         []byte // of the place
	create, mod int64  // of the key, as this call entered; 0: it did not, as far as it knows
	borrowed    bool   // the place was the first one already as this call entered: another may have been told so

	header      *pb.ResponseHeader // of the entry
	again       bool               // the lease had its place already, so that the entry gave its key a new value
	own, before *watch.Interest    // in the key, and in the one before it in the queue
	beforeKey   string

	proposing, reading bool // what is under way
	canceled, over     bool
	// patience is how often a cancelled call still tries to learn what came of its proposal, or to give its place back.
	patience int
}

// sessionTTL is the TTL of the lease that a call without one gets, in seconds; etcd's client library's.
const sessionTTL = 60

// withdrawals is the patience of a cancelled call.
const withdrawals = 3

// start begins the call, in a turn.
func (c *contender) start(method string) (cancel func()) {
	c.patience = withdrawals
	c.gate.admit(c.who, c.member, method, nil, func(who Caller, err error) {
		c.who = who
		c.who.Patience = nil // it must learn what came of its entry, and take that back: see cancel
		switch {
		case c.over: // cancelled while it waited for a leader
		case err != nil:
			c.finish(nil, err)
		case c.lease != 0:
			c.enter()
		default:
			c.grant()
		}
	})
	return c.cancel
}

var markCancelEntering = mark.Rare("a lock or a campaign is cancelled while its entry into the queue is under way")

// cancel gives the place back; then the call ends with ErrGRPCCanceled. It does nothing where the call is over.
func (c *contender) cancel() {
	if c.over || c.canceled {
		return
	}
	c.canceled = true
	markCancelEntering.HitIf(c.proposing)
	if !c.proposing { // else the answer to that goes on from here
		c.fail(rpctypes.ErrGRPCCanceled)
	}
}

var markEntryUnknown = mark.Rare("nobody knows whether a lock or a campaign has entered the queue: it tries again")

// insist makes a request on a contender's way, again and again while nobody knows whether it was applied. Where the contender is cancelled meanwhile it still tries,
// as often as patience says, to learn what came of the request: it may have a place to give back. request makes each try anew, as a request belongs to the member.
func insist[Req, Resp any](c *contender, u *Unary[Req, Resp], request func() Req, next func(Resp)) {
	insistAt(c.member, c, u, request, next)
}

// insistAt makes the first try through a member that may refuse it. The next ones are owed: what the first one did must be known.
func insistAt[Req, Resp any](member Replica, c *contender, u *Unary[Req, Resp], request func() Req, next func(Resp)) {
	c.proposing = true
	Do(c.gate, member, c.who, u, request(), func(resp Resp, o *Outcome, err error) {
		c.proposing = false
		unknown := err != nil && o.Applied.Index == 0 && timedOut(err)
		if c.canceled {
			c.patience--
		}
		switch {
		case err == nil:
			next(resp)
		case unknown && (!c.canceled || c.patience > 0):
			markEntryUnknown.Hit()
			insistAt(owing{c.member}, c, u, request, next)
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		default:
			c.fail(err)
		}
	})
}

// timedOut says that an error is the end of a member's patience, not a refusal.
func timedOut(err error) bool {
	return errors.Is(err, node.ErrNotProposed) || errors.Is(err, rpctypes.ErrGRPCTimeout) || errors.Is(err, rpctypes.ErrGRPCTimeoutDueToLeaderFail) ||
		errors.Is(err, rpctypes.ErrGRPCTimeoutDueToConnectionLost)
}

// grant gets a lease for a call that has none.
func (c *contender) grant() {
	insist(c, &LeaseGrant, sessionLease, func(resp *pb.LeaseGrantResponse) {
		c.lease, c.granted = resp.GetID(), true
		if c.canceled {
			c.fail(rpctypes.ErrGRPCCanceled)
			return
		}
		c.enter()
	})
}

var (
	markEnteredBefore = mark.Rare("a lease enters a queue in which it has a place")
	markBorrowed      = mark.Rare("a lease asks for a lock that it holds, or to be elected where it leads")
)

// enter takes a place in the queue, or the one that the lease has.
func (c *contender) enter() {
	c.key = strconv.AppendInt(c.prefix[:len(c.prefix):len(c.prefix)], c.lease, 16)
	insist(c, &Txn, c.entry, func(resp *pb.TxnResponse) {
		c.header = resp.GetHeader()
		ops := resp.GetResponses()
		c.create, c.mod = c.header.GetRevision(), c.header.GetRevision()
		if c.again = !resp.GetSucceeded(); c.again {
			markEnteredBefore.Hit()
			c.create = ops[0].GetResponseRange().GetKvs()[0].GetCreateRevision()
		}
		holds := ops[len(ops)-1].GetResponseRange().GetKvs()[0].GetCreateRevision() == c.create
		c.borrowed = holds && c.again
		markBorrowed.HitIf(c.borrowed)
		switch {
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		case holds:
			c.finish(c.header, nil) // as of its place in the log
		default:
			c.look(false)
		}
	})
}

// entry is the request that takes a place. Its answer has no values: with one that is damaged here
// the answer would be an error, and the call would not know the place that it has to give back.
func (c *contender) entry() *pb.TxnRequest {
	own, oldest := &pb.RangeRequest{Key: c.key}, firstUnder(c.prefix)
	own.KeysOnly, oldest.KeysOnly = true, true
	get, put, first := rangeOp(own), putOp(c.key, c.value, c.lease), rangeOp(oldest)
	return &pb.TxnRequest{
		Compare: []*pb.Compare{revisionIs(pb.Compare_CREATE, c.key, 0)},
		Success: []*pb.RequestOp{put, first},
		Failure: []*pb.RequestOp{get, put, first},
	}
}

// check looks whether it is this place's turn, in the state as it is now.
func (c *contender) check() {
	if c.reading || c.proposing || c.over {
		return
	}
	c.reading = true
	c.member.Linearize(c.who.rank(), func(v *statemachine.View, err error) {
		c.reading = false
		if err == nil {
			v.Release() // it is only the promise that any later one is new enough
		}
		switch {
		case c.over:
		case err == nil:
			c.look(true)
		case timedOut(err):
			c.check()
		default:
			c.fail(err)
		}
	})
}

var (
	markPlaceGone  = mark.Rare("the lease of a lock or a campaign ends while it waits")
	markBeforeGone = mark.New("in a queue, the one before goes, and there is another before that")
	markTakenOver  = mark.Rare("a lock or a campaign comes to its turn in a place that a later call has written anew")
	markRightGone  = mark.Rare("a lock or a campaign comes to its turn, and its caller may not have it any more")
)

// look finds the place in the newest view: gone, the first, or behind another, for which it waits then. current says that the view
// is linearized.
func (c *contender) look(current bool) {
	// Marks are taken first: a view acquired after that holds all that made them.
	for _, i := range []*watch.Interest{c.own, c.before} {
		if i != nil {
			i.Take()
		}
	}
	v := c.member.AcquireView()
	defer v.Release()
	kv := one(v, &pb.RangeRequest{Key: c.key})
	if kv.GetCreateRevision() != c.create {
		markPlaceGone.Hit()
		c.mod = 0 // there is nothing to give back
		c.fail(c.expired)
		return
	}
	before := one(v, &pb.RangeRequest{
		Key: c.prefix, RangeEnd: prefixEnd(c.prefix), Limit: 1, KeysOnly: true, MaxCreateRevision: c.create - 1,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND,
	})
	// Who may not enter the queue by now is told so, not that it holds.
	refused := v.Access(c.who.Caller).Txn(c.entry())
	switch {
	case current && refused != nil:
		markRightGone.Hit()
		c.who = Caller{Caller: statemachine.Itself}.inside() // the caller may not even give the place back
		c.fail(refused)
	case before != nil:
		markBeforeGone.HitIf(c.before != nil && c.beforeKey != string(before.GetKey()))
		c.await(string(before.GetKey()), v.Revision())
	case current && kv.GetModRevision() != c.mod:
		markTakenOver.Hit()
		c.takeOver()
	case current:
		c.finish(header(c.member.Status(), v.Revision()), nil)
	default:
		c.check()
	}
}

// takeOver writes the key once more, where another call with the same lease has entered since this one. This call's client is about to be told that it holds, and the
// end of the other call would delete the key. The other call loses nothing by this: its client has been told that it holds, or it takes over in its turn.
func (c *contender) takeOver() {
	request := func() *pb.TxnRequest {
		again := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: c.key, IgnoreValue: true, Lease: c.lease}}
		return &pb.TxnRequest{
			Compare: []*pb.Compare{revisionIs(pb.Compare_CREATE, c.key, c.create)},
			Success: []*pb.RequestOp{{Request: again}},
		}
	}
	insist(c, &Txn, request, func(resp *pb.TxnResponse) {
		c.borrowed = true
		switch {
		case c.canceled:
			c.fail(rpctypes.ErrGRPCCanceled)
		case !resp.GetSucceeded():
			c.fail(c.expired)
		default:
			c.finish(resp.GetHeader(), nil)
		}
	})
}

// await has the call woken by a change, after revision seen, of its own key or of the key before it.
func (c *contender) await(before string, seen int64) {
	hub := c.member.Watch()
	if c.own == nil {
		c.own = watch.NewInterest(c.key, nil, c.check)
		hub.Attach(c.own, seen+1)
	}
	if c.before != nil && c.beforeKey == before {
		return
	}
	if c.before != nil {
		hub.Detach(c.before)
	}
	c.before, c.beforeKey = watch.NewInterest([]byte(before), nil, c.check), before
	hub.Attach(c.before, seen+1)
}

// fail gives the place back, as far as that can be done, and ends the call.
func (c *contender) fail(err error) {
	c.leave()
	c.withdraw(func() { c.finish(nil, err) })
}

// withdraw removes what only this call knows of: the lease, if that was granted for this call, or the key, if no other call has entered with the same lease since.
func (c *contender) withdraw(then func()) {
	switch {
	case c.granted:
		giveBack(c, &LeaseRevoke, func() *pb.LeaseRevokeRequest { return &pb.LeaseRevokeRequest{ID: c.lease} }, then)
	case c.mod != 0 && !c.borrowed:
		giveBack(c, &Txn, func() *pb.TxnRequest {
			return &pb.TxnRequest{
				Compare: []*pb.Compare{revisionIs(pb.Compare_MOD, c.key, c.mod)},
				Success: []*pb.RequestOp{deleteOp(c.key)},
			}
		}, then)
	default:
		then()
	}
}

var markGiveBackAgain = mark.Rare("nobody knows whether a place in a queue was given back: the call tries again")

// giveBack makes a request that removes something, and again while nobody knows whether it was applied and there is patience left. A member with much to do does not refuse it:
// the place would stay for as long as the lease lives, and all others would wait behind it.
func giveBack[Req, Resp any](c *contender, u *Unary[Req, Resp], request func() Req, then func()) {
	Do(c.gate, owing{c.member}, c.who, u, request(), func(_ Resp, o *Outcome, err error) {
		c.patience--
		if err != nil && o.Applied.Index == 0 && timedOut(err) && c.patience > 0 {
			markGiveBackAgain.Hit()
			giveBack(c, u, request, then)
			return
		}
		then()
	})
}

func (c *contender) finish(h *pb.ResponseHeader, err error) {
	c.leave()
	c.settle(h, err)
}

// leave has nothing wake the call any more.
func (c *contender) leave() {
	c.over = true
	for _, i := range []*watch.Interest{c.own, c.before} {
		if i != nil {
			c.member.Watch().Detach(i)
		}
	}
	c.own, c.before = nil, nil
}

// sessionLease asks for the lease of a call that has none. The member chooses its id.
func sessionLease() *pb.LeaseGrantRequest { return &pb.LeaseGrantRequest{TTL: sessionTTL} }
