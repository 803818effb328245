package call

import (
	"cmp"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// observer follows one election. It belongs to the event loop.
type observer struct {
	tokens    Tokens
	sharedKey sharedKeyLogin

	member   Replica
	caller   Caller
	login    statemachine.Login
	prefix   []byte
	onChange func(*LeaderChange)
	done     func(error)

	interest *watch.WatchedRange
	nextRev  int64            // first unprocessed revision
	leader   *mvccpb.KeyValue // at nextRev-1, without its value; nil if there is no leader
	finished bool
}

// LeaderChange is an observed leader change. It omits the leader's value, which may need a disk
// read that the event loop must not wait for.
type LeaderChange struct {
	Header *pb.ResponseHeader
	key    *mvccpb.KeyValue
}

// Response reads the leader's value, and may wait for the disk. It returns nil if the value was
// replaced and compacted meanwhile. Its error is a ValueError.
func (l *LeaderChange) Response(member Local) (*v3electionpb.LeaderResponse, error) {
	return l.ReservedResponse(member, nil, 0)
}

// Effort returns the effort of Response. A change may go to thousands of observers, whose responses
// share socket writes only if they are Inline.
func (l *LeaderChange) Effort(member Local) Effort {
	v := member.AcquireView()
	defer v.Release()
	request := l.request(v)
	result, err := v.Range(request)
	if err != nil || result.Size() > maxInlineLeaderBytes || estimateRange(request, v) > 0 {
		return Offloaded
	}
	return Inline
}

// maxInlineLeaderBytes bounds a leader's key-value that is copied Inline, once for each observer.
const maxInlineLeaderBytes = 4 << 10

// request returns the read of the leader's key.
func (l *LeaderChange) request(v *statemachine.View) *pb.RangeRequest {
	revision := max(l.Header.GetRevision(), v.CompactRevision())
	return &pb.RangeRequest{Key: l.key.GetKey(), Revision: revision}
}

// ReservedResponse is like Response, but first reserves the memory from r, unless that is nil.
// copies is Caller.Copies. It can be retried after ErrMemoryWait.
func (l *LeaderChange) ReservedResponse(
	member Local, r Reserver, copies int64,
) (*v3electionpb.LeaderResponse, error) {
	v := member.AcquireView()
	defer v.Release()
	result, err := v.Range(l.request(v))
	if err != nil || result.Len() == 0 {
		return nil, err
	}
	memory := reservation{reserver: r, copies: copies}
	if err := memory.reserveMessage(int64(result.Size())); err != nil {
		return nil, err
	}
	if err := result.Load(); err != nil {
		return nil, err
	}
	kv := result.KeyValue(0)
	if kv.GetModRevision() != l.key.GetModRevision() {
		return nil, nil
	}
	return &v3electionpb.LeaderResponse{Header: l.Header, Kv: kv}, nil
}

// Observe calls onChange with the current leader, and then for each new leader or value
// (Election.Observe). Changes come once each, in revision order, with their revision in the header.
// Periods without a leader are not reported. Changes lost to a compaction or a snapshot are
// skipped, but the current leader never is.
//
// Observe runs on the event loop, so onChange must not block. done is called once: with
// ErrGRPCCanceled after cancel, or when the member cannot continue. cancel must be called on the
// event loop.
func Observe(g *Admitter, m Replica, caller Caller, r *v3electionpb.LeaderRequest, onChange func(*LeaderChange), done func(error)) (cancel func()) {
	o := &observer{member: m, prefix: queuePrefix(r.GetName()), onChange: onChange, done: done,
		tokens: g.Tokens}
	g.admit(caller, m, v3electionpb.Election_Observe_FullMethodName, nil, func(caller Caller, err error) {
		o.caller = caller
		o.login.Caller = caller.Caller
		switch {
		case o.finished: // cancelled while it waited for a leader
		case err != nil:
			o.finish(toClientLibraryError(err))
		default:
			o.begin()
		}
	})
	return func() { o.finish(rpctypes.ErrGRPCCanceled) }
}

func (o *observer) finish(err error) {
	if o.finished {
		return
	}
	o.finished = true
	if o.interest != nil {
		o.member.Watch().Detach(o.interest)
	}
	o.done(err)
}

// begin finds the current leader.
func (o *observer) begin() {
	o.member.Linearize(o.caller.queuePriority(), func(v *statemachine.View, err error) {
		if v != nil {
			defer v.Release()
		}
		switch {
		case o.finished:
		case err == nil:
			o.sharedKey.observe(v, o.tokens, o.caller.Token)
			if o.finishIfDenied(v) {
				return
			}
			head := v.Revision()
			o.notifyLeaderAt(v, head)
			o.nextRev = head + 1
			o.interest = watch.NewWatchedRange(o.prefix, prefixEnd(o.prefix), o.wake)
			o.interest.OnAuthChange(v, o.wake)
			o.member.Watch().Attach(o.interest, o.nextRev)
		case isTimeout(err):
			o.begin()
		default:
			o.finish(err)
		}
	})
}

// wake is called while a view is being published, if the election, users or roles changed. It
// defers the processing by a linearizable read, which serves only as a callback. Its result is
// ignored: the observer reports the member's local state, and guarantees nothing newer.
func (o *observer) wake() {
	if o.finished {
		return
	}
	o.member.Linearize(o.caller.queuePriority(), func(v *statemachine.View, err error) {
		if v != nil {
			v.Release()
		}
		switch {
		case o.finished:
		case errors.Is(err, core.ErrStopped):
			o.finish(err)
		default:
			o.processEvents()
		}
	})
}

var markObservedCompacted = mark.Rare("an election's changes are compacted before they are observed")

// processEvents processes all changes up to the newest view, if the client may still read them.
func (o *observer) processEvents() {
	// Take the interest's mark first, so that the view contains every marked event.
	from, marked := o.interest.Take()
	v := o.member.AcquireView()
	defer v.Release()
	denied := o.finishIfDenied(v)
	if denied || !marked {
		return
	}
	head := v.Revision()
	events, err := v.Events(max(from, o.nextRev))
	if err == nil {
		o.scanEvents(v, events)
	} else {
		markObservedCompacted.Hit()
		o.notifyLeaderAt(v, head)
	}
	o.nextRev = max(o.nextRev, head+1)
}

// scanEvents finds the leader after each revision that may have changed it. Such a revision touches
// the leader's key or, if there is no leader, any key of the election. Changing another key cannot
// make that key the leader.
func (o *observer) scanEvents(v *statemachine.View, events mvcc.EventIterator) {
	pendingRev := int64(0)
	for e, ok := events.Next(); ok && !o.finished; e, ok = events.Next() {
		rev := e.Revision().Main
		if pendingRev != 0 && pendingRev != rev {
			o.notifyLeaderAt(v, pendingRev)
			pendingRev = 0
		}
		if o.affectsLeader(e.Key()) {
			pendingRev = rev
		}
	}
	if pendingRev != 0 && !o.finished {
		o.notifyLeaderAt(v, pendingRev)
	}
}

func (o *observer) affectsLeader(key []byte) bool {
	if o.leader != nil {
		return string(key) == string(o.leader.GetKey())
	}
	return string(key) >= string(o.prefix) && string(key) < string(prefixEnd(o.prefix))
}

var markObserverForbidden = mark.Rare("an election's observer loses its read permission")

// finishIfDenied ends the call and returns true if v denies the client access to the election.
func (o *observer) finishIfDenied(v *statemachine.View) bool {
	err := cmp.Or(o.sharedKey.check(v), o.login.Access(v).Read(o.prefix, prefixEnd(o.prefix)))
	if err != nil {
		markObserverForbidden.HitIf(o.interest != nil)
		o.finish(toClientLibraryError(err))
	}
	return err != nil
}

// notifyLeaderAt reports the leader at a revision, unless it is unchanged.
func (o *observer) notifyLeaderAt(v *statemachine.View, rev int64) {
	kv := v.QueueHead(o.prefix, rev)
	old := o.leader
	o.leader = kv
	if kv == nil || old != nil && string(kv.GetKey()) == string(old.GetKey()) && kv.GetModRevision() == old.GetModRevision() {
		return
	}
	o.onChange(&LeaderChange{Header: newHeader(o.member.Status(), rev), key: kv})
}
