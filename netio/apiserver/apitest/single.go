// Package doortest provides a fake member and helpers for tests of the client API server.
package apitest

import (
	"context"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Single is an in-memory member that applies proposals immediately.
type Single struct {
	// Access Machine, Watches and the other state only in a turn. See InTurn.
	Machine *statemachine.Machine
	Watches watch.Registry
	// LeasesEnd is the result of LeaseDeadlines.
	LeasesEnd []lease.Deadline
	// OnRenew, if not nil, handles lease renewals in a turn.
	OnRenew func(id int64, done func(int64, error))
	// Later is called before the turn ends.
	Later []func()
	// State is the member's status. Once the member is shared, change it only in a turn.
	State node.Status

	// Set the fields below before the member is shared.

	// Stuck, if not nil, blocks Wait until it can receive.
	Stuck chan struct{}
	// OnLinearize, if not nil, is called by Wait before a linearizable read.
	OnLinearize func()
	// Stopped makes every call that waits for the member fail with core.ErrStopped.
	Stopped bool
	// Full simulates a full read queue: reads are refused, unless core.Priority.FollowUp exempts
	// them.
	Full bool

	mu       sync.Mutex
	index    uint64
	sequence uint64
}

var (
	_ call.Local = (*Single)(nil)
	_ watch.Port = (*Single)(nil)
)

// NewSingle returns the leader of a single-member cluster.
func NewSingle() *Single {
	s := &Single{Machine: statemachine.New(), State: node.Status{ID: 1, ClusterID: 7, RaftState: core.RaftState{Term: 2, Leader: 1, Role: core.Leader}}}
	s.index++
	s.Machine.Apply(s.index, 1, &logentry.Proposal{Change: &logentry.MemberChange{Kind: logentry.AddVoter,
		Member: logentry.MemberInfo{ID: 1, Name: "one", PeerURLs: []string{"http://127.0.0.1:2380"}, ClientURLs: []string{"http://127.0.0.1:2379"}}}}, true)
	s.applyEnvelope(&logentry.Proposal{Raise: format.Newest})
	s.Apply(&pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: "3.7.0"}})
	return s
}

// InTurn runs fn, and then the Later callbacks, with exclusive access to the member.
func (s *Single) InTurn(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	for len(s.Later) > 0 {
		later := s.Later
		s.Later = nil
		for _, f := range later {
			f()
		}
	}
}

// Apply applies a request in a turn of its own.
func (s *Single) Apply(r *pb.InternalRaftRequest) (result statemachine.Result) {
	s.InTurn(func() { result = s.ApplyInTurn(r) })
	return result
}

// ApplyInTurn is Apply within a turn.
func (s *Single) ApplyInTurn(r *pb.InternalRaftRequest) statemachine.Result {
	if g := r.LeaseGrant; g != nil && g.ID == 0 {
		g.ID = int64(1001 + s.sequence)
	}
	return s.applyEnvelope(logentry.NewBatch(logentry.Origin{}, []*pb.InternalRaftRequest{r}))
}

func (s *Single) applyEnvelope(e *logentry.Proposal) statemachine.Result {
	s.index++
	s.sequence++
	e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: s.sequence}
	results, _ := s.Machine.Apply(s.index, 2, e, true)
	s.Watches.Publish(s.Machine.Publish(), false)
	s.State.Applied = s.index
	s.State.Committed = s.index
	return results[0]
}

func (s *Single) wait(ctx context.Context) error {
	if s.Stopped {
		return core.ErrStopped
	}
	if s.Stuck == nil {
		return nil
	}
	select {
	case <-s.Stuck:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wait fakes the driver's method. It satisfies the need immediately.
func (s *Single) Wait(ctx context.Context, need call.Need) (res call.Result) {
	if err := s.wait(ctx); err != nil {
		return call.Result{Err: err}
	}
	if need.Kind == call.Linearize && s.Full && !need.FollowUp {
		return call.Result{Err: rpctypes.ErrGRPCRequestTooManyRequests}
	}
	if need.Kind == call.Linearize && s.OnLinearize != nil {
		s.OnLinearize()
	}
	switch need.Kind { // avoid unnecessary turns, for the benchmarks
	case call.Linearize:
		return call.Result{View: s.AcquireView()}
	case call.Propose:
		s.InTurn(func() {
			result := s.ApplyInTurn(need.Request)
			res = call.Result{Applied: core.Applied{Response: result.Response, Index: s.index, Term: 2}, Err: result.Err}
		})
		return res
	}
	s.InTurn(func() { call.NewSubmitter(func(r call.Result) { res = r }).Submit(replica{s}, need) })
	return res
}

// SetTurnHooks fakes the driver's method. It does nothing, as turns here are synchronous.
func (s *Single) SetTurnHooks(func(), func(func() bool)) {}

// Ask fakes the driver's method. A blocked wait does not delay the others.
func (s *Single) Ask(waits []call.Wait) {
	for _, w := range waits {
		// These may complete in a later turn.
		if k := w.Need.Kind; !s.Stopped && (k == call.OnEventLoop || k == call.Renew) {
			s.InTurn(func() { call.NewSubmitter(w.For.Resumed).Submit(replica{s}, w.Need) })
			continue
		}
		if s.Stuck != nil {
			go func(w call.Wait) { w.For.Resumed(s.Wait(context.Background(), w.Need)) }(w)
			continue
		}
		w.For.Resumed(s.Wait(context.Background(), w.Need))
	}
}

// TryLinearize fakes the driver's method. It always fails, so each read waits.
func (s *Single) TryLinearize() (*statemachine.View, bool) { return nil, false }

// AcquireView implements call.Local.
func (s *Single) AcquireView() *statemachine.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.Machine.Published()
	v.Acquire()
	return v
}

// Status implements call.Local.
func (s *Single) Status() node.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.State
}

// Turn fakes the driver's method.
func (s *Single) Turn(fn func(call.Replica)) bool {
	if s.Stopped {
		return false
	}
	s.InTurn(func() { fn(replica{s}) })
	return true
}

// Attach implements watch.Port.
func (s *Single) Attach(i *watch.WatchedRange, from int64) {
	s.InTurn(func() { s.Watches.Attach(i, from) })
}

// Detach implements watch.Port.
func (s *Single) Detach(i *watch.WatchedRange) { s.InTurn(func() { s.Watches.Detach(i) }) }

// replica is a Single within a turn.
type replica struct{ *Single }

var _ call.Replica = replica{}

func (re replica) Propose(_ core.Priority, r *pb.InternalRaftRequest, done func(core.Applied, error)) {
	result := re.ApplyInTurn(r)
	a := core.Applied{Response: result.Response, Index: re.index, Term: 2}
	re.Later = append(re.Later, func() { done(a, result.Err) })
}

func (re replica) Linearize(_ core.Priority, done func(*statemachine.View, error)) {
	v := re.AcquireView()
	re.Later = append(re.Later, func() { done(v, nil) })
}

func (re replica) Renew(id int64, done func(int64, error)) {
	if re.OnRenew != nil {
		re.OnRenew(id, done)
		return
	}
	l, _ := re.Machine.Published().Lease(id)
	re.Later = append(re.Later, func() { done(l.TTL, nil) })
}

func (re replica) TimeToLive(id int64, done func(lease.TTL, error)) {
	l, found := re.Machine.Published().Lease(id)
	re.Later = append(re.Later, func() { done(lease.TTL{Granted: l.TTL, Remaining: l.TTL, Found: found}, nil) })
}

func (re replica) ChangeMembers(c membership.Change, done func(core.Applied, error)) {
	if c.Member.ID == 0 {
		c.Member.ID = 100 + re.sequence
	}
	result := re.applyEnvelope(logentry.NewChange(logentry.Origin{}, &c.MemberChange, re.Machine.Format()))
	re.Later = append(re.Later, func() { done(core.Applied{Response: result.Response, Index: re.index, Term: 2}, result.Err) })
}

func (re replica) TransferLeadership(to port.MemberID, done func(error)) {
	var err error
	if to != re.State.ID {
		err = rpctypes.ErrGRPCBadLeaderTransferee
	}
	re.Later = append(re.Later, func() { done(err) })
}

func (re replica) ReleaseSpace() {}

func (re replica) LeaseDeadlines() []lease.Deadline { return re.LeasesEnd }

func (re replica) Watch() *watch.Registry { return &re.Watches }

func (re replica) Status() node.Status { return re.State }

func (re replica) AcquireView() *statemachine.View {
	v := re.Machine.Published()
	v.Acquire()
	return v
}

// Put puts a key, and returns the revision.
func (s *Single) Put(key, value string) int64 {
	return s.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}).Response.(*pb.PutResponse).Header.Revision
}

// Lead sets the leader's id. 0 means no leader.
func (s *Single) Lead(id port.MemberID) { s.InTurn(func() { s.State.Leader = id }) }

// Grant grants a lease.
func (s *Single) Grant(id int64) int64 {
	s.Apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: 60}})
	return id
}

// Keys is the number of keys.
func (s *Single) Keys() int {
	v := s.AcquireView()
	defer v.Release()
	return v.Keys()
}
