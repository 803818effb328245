package node

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Watch returns the hub that knows who waits for which events. It belongs to the member's turns.
func (m *Member) Watch() *watch.Hub { return m.views.Watch() }

// TryLinearize does what Linearize does if this member can tell at once: one that is alone, leads, and has
// applied an entry of its term, has applied whatever was acknowledged. The view is pinned; the caller
// releases it. Any goroutine may call it.
func (m *Member) TryLinearize() (*statemachine.View, bool) { return m.views.TryLinearize() }

// AcquireView returns a pinned view of the newest state that this member knows of, which may be old. The caller releases it. Any
// goroutine may call it.
func (m *Member) AcquireView() *statemachine.View { return m.views.AcquireView() }

// Sizes are the bytes that the published view says are stored, and those that are, counted anew. It walks the whole state: it is for the
// simulator. Call it after a turn.
func (m *Member) Sizes() (published, stored int64) { return m.views.Sizes() }

// History is how many bytes of memory history takes whose values could leave it, counted anew. It
// walks the whole state: it is for the simulator. Call it after a turn.
func (m *Member) History() int64 { return m.machine.RecountAging() }

// CompactedTo is the revision below which nothing is stored any more; -1 before the first compaction. Call it within a turn, or after one.
func (m *Member) CompactedTo() int64 { return m.machine.CompactedTo() }

// Renew gives a lease its full TTL again. done is called in a later turn with the TTL in seconds, 0 if there is no such lease (it has
// ended or is about to), or with an error, and then the outcome is unknown. The leader answers, wherever this is called, once a quorum has
// confirmed that it still led after the call.
func (m *Member) Renew(id int64, done func(ttl int64, err error)) {
	m.leaseClient.Renew(id, done)
}

// TimeToLive asks for a lease's TTL and what is left of it. done is called in a later turn. The answer comes from the leader, as Renew's.
func (m *Member) TimeToLive(id int64, done func(t LeaseTTL, err error)) {
	m.leaseClient.TimeToLive(id, done)
}

// LeaseEnds lists when leases end, in no order that means anything, where this member keeps that: as leader. It takes time by the number of leases; call it within
// a turn.
func (m *Member) LeaseEnds() []lessor.End { return m.leaseLeader.Deadlines() }

// Propose asks for a request to be put into the log and applied. done is called in a later turn: with Applied.Index set, and the
// request's own error if it was refused there; or with an error alone, and then the outcome is unknown unless CertainlyNotApplied.
// Where a LeaseGrant leaves the choice of the id to the server, it is made here. The request belongs to the member from this call on.
func (m *Member) Propose(rank Rank, request *pb.InternalRaftRequest, done func(Applied, error)) {
	m.proposals.Propose(rank, request, done)
}

// Linearize asks for a view of the state that holds everything which was acknowledged before this call, by any member. done is
// called in a later turn, with a pinned view that it must release, or with an error.
func (m *Member) Linearize(rank Rank, done func(*statemachine.View, error)) {
	if m.env.Stopping() || m.env.Err() != nil {
		m.env.Later(func() { done(nil, ErrStopped) })
		return
	}
	m.reads.Linearize(rank, done)
}

// ChangeMembers asks for a change of the cluster's members. A new member needs no id: it is given one here.
// done is called in a later turn, as Propose's. An error with Applied.Index zero means that the outcome is unknown,
// unless CertainlyNotApplied says otherwise.
func (m *Member) ChangeMembers(c Change, done func(Applied, error)) { m.changes.Request(c, done) }

// HandOver has a chosen member lead. Only the leader can do that. done is called in this turn or a later one: without an error once the other one leads.
func (m *Member) HandOver(to port.MemberID, done func(error)) { m.leaderTransfers.Request(to, done) }

// AwaitLeader waits until this member knows of a leader. done is called at the end of this turn or
// in a later one: with ErrGRPCNoLeader where there has been no leader for an election timeout.
func (m *Member) AwaitLeader(done func(error)) { m.leaderWait.Await(done) }

// AwaitValue calls done when a value that can't be read from this member's disk is there again, or when
// no member has it. It also waits for all other damage that is known by now. So who has met many
// damaged values, and has gone on reading after the first, reads only once more.
func (m *Member) AwaitValue(v *statemachine.ValueError, done func()) { m.valueRepair.Await(v, done) }

// CloseFiles closes the files of values, and discards an unfinished snapshot. It comes after all lanes
// have ended. Who still reads a value then gets an error.
func (m *Member) CloseFiles() error {
	return m.storage.Close()
}

var markDefragmented = mark.New("a member gives back what it can spare")

// Tidy has the member give back what it can spare, as somebody asks for a defragmentation. Nothing is fragmented, so nobody waits: it goes on beside other work.
//
//   - A new snapshot takes the place of the old one, which may hold much that was deleted or compacted since.
//   - The log before it goes, but for what followers lack that are being brought level. One that misses something afterwards may need a snapshot.
//   - Memory that is not in use goes back to the system.
func (m *Member) Tidy() {
	if m.env.Err() != nil || m.log.Closing() || m.bootstrap != nil {
		return
	}
	markDefragmented.Hit()
	m.storage.Defragment()
	if m.ports.FreeMemory != nil {
		m.ports.FreeMemory()
	}
}
