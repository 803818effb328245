package call

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// observer follows one election. It belongs to its member's turns.
type observer struct {
	member   Replica
	caller   Caller
	prefix   []byte
	onChange func(*Leading)
	done     func(error)

	interest *watch.Interest
	nextRev  int64            // first revision whose changes were not looked at
	leader   *mvccpb.KeyValue // as of the revision before, without its value; nil: nobody leads
	finished bool
}

// Leading is a change of an election, as an observer has seen it. The leader's value is not in it:
// that may be on the disk only, and a turn must not wait for it.
type Leading struct {
	Header *pb.ResponseHeader
	key    *mvccpb.KeyValue
}

// Response reads the leader's value, and may wait for the disk. It returns nil where the value was
// replaced and compacted meanwhile. Its error is a ValueError.
func (l *Leading) Response(member Local) (*v3electionpb.LeaderResponse, error) {
	v := member.AcquireView()
	defer v.Release()
	kv, err := firstKeyValue(v, &pb.RangeRequest{Key: l.key.GetKey(), Revision: max(l.Header.GetRevision(), v.CompactRevision())})
	if err != nil || kv.GetModRevision() != l.key.GetModRevision() {
		return nil, err
	}
	return &v3electionpb.LeaderResponse{Header: l.Header, Kv: kv}, nil
}

// Observe calls each with the leader of now, and then at each change: another leader, or another value of the same leader (Election.Observe). Changes come in the
// order of revisions, none twice. Nothing is said of times without a leader. The header's revision is that of the change. Where the history was compacted before it
// was looked at, or a snapshot took its place, what was missed is left out, but never who leads now.
//
// It begins in a turn and goes on in turns; each must not block. done is called once: with ErrGRPCCanceled after cancel, or when the member can't go on. cancel is
// to be called in a turn.
func Observe(g *Gate, m Replica, caller Caller, r *v3electionpb.LeaderRequest, onChange func(*Leading), done func(error)) (cancel func()) {
	o := &observer{member: m, prefix: queuePrefix(r.GetName()), onChange: onChange, done: done}
	g.admit(caller, m, v3electionpb.Election_Observe_FullMethodName, nil, func(caller Caller, err error) {
		o.caller = caller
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

// begin finds the leader of now.
func (o *observer) begin() {
	o.member.Linearize(o.caller.rank(), func(v *statemachine.View, err error) {
		if v != nil {
			defer v.Release()
		}
		switch {
		case o.finished:
		case err == nil:
			if o.finishIfDenied(v) {
				return
			}
			head := v.Revision()
			o.notifyLeaderAt(v, head)
			o.nextRev = head + 1
			o.interest = watch.NewInterest(o.prefix, prefixEnd(o.prefix), o.wake)
			o.interest.Doubt(v, o.wake)
			o.member.Watch().Attach(o.interest, o.nextRev)
		case isTimeout(err):
			o.begin()
		default:
			o.finish(err)
		}
	})
}

// wake is called while a view is being published, as the election, or users and roles have changed. So the changes are looked at later. To be called back, it asks the member for a linearized read. What the read
// answers does not matter: the observer tells what this member knows by then, and promises nothing newer.
func (o *observer) wake() {
	if o.finished {
		return
	}
	o.member.Linearize(o.caller.rank(), func(v *statemachine.View, err error) {
		if v != nil {
			v.Release()
		}
		switch {
		case o.finished:
		case errors.Is(err, node.ErrStopped):
			o.finish(err)
		default:
			o.processEvents()
		}
	})
}

var markObservedCompacted = mark.Rare("changes of an election's leader are compacted before their observer has looked")

// processEvents looks at all changes up to the newest view's head, unless the client may not see them any more.
func (o *observer) processEvents() {
	// The mark is taken first: a view acquired after that holds all that made it.
	from, marked := o.interest.Take()
	v := o.member.AcquireView()
	defer v.Release()
	if o.finishIfDenied(v) || !marked {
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

// scanEvents finds the leader after each revision that may have changed it. Such a revision touches the leader's key, or, while nobody leads, any key of the election. A
// key that is not the first can't come to lead by a change of its own.
func (o *observer) scanEvents(v *statemachine.View, events statemachine.EventIterator) {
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

var markObserverForbidden = mark.Rare("an observer's stream ends, as its client may not see the election any more")

// finishIfDenied ends the call if by v its client may not see the election.
func (o *observer) finishIfDenied(v *statemachine.View) bool {
	err := v.Access(o.caller.Caller).Read(o.prefix, prefixEnd(o.prefix))
	if err != nil {
		markObserverForbidden.HitIf(o.interest != nil)
		o.finish(toClientLibraryError(err))
	}
	return err != nil
}

// notifyLeaderAt tells who leads at a revision, unless that is what it told last.
func (o *observer) notifyLeaderAt(v *statemachine.View, rev int64) {
	r := firstCreatedRequest(o.prefix)
	r.Revision, r.KeysOnly = rev, true
	kv, err := firstKeyValue(v, r)
	if err != nil {
		panic("call: a revision within the view's own history can't be read: " + err.Error())
	}
	old := o.leader
	o.leader = kv
	if kv == nil || old != nil && string(kv.GetKey()) == string(old.GetKey()) && kv.GetModRevision() == old.GetModRevision() {
		return
	}
	o.onChange(&Leading{Header: newHeader(o.member.Status(), rev), key: kv})
}
