package node

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Watch returns the watch registry. Use it only on the event loop.
func (m *Member) Watch() *watch.Registry { return m.views.Watch() }

// TryLinearize is the fast path of Linearize. It succeeds on a sole member that leads and has
// applied an entry of its term, and so every acknowledged write. The caller must release the pinned
// view. Any goroutine may call it.
func (m *Member) TryLinearize() (*statemachine.View, bool) { return m.views.TryLinearize() }

// AcquireView returns a pinned view of this member's latest state, which may be stale. The caller
// must release it. Any goroutine may call it.
func (m *Member) AcquireView() *statemachine.View { return m.views.AcquireView() }

// Sizes returns the stored bytes according to the published view, and according to a recount. It
// scans the whole state, and is for the simulator. Call it after a turn.
func (m *Member) Sizes() (published, stored int64) { return m.views.Sizes() }

// History recounts the memory, in bytes, of old revisions whose values could be evicted. It scans
// the whole state, and is for the simulator. Call it after a turn.
func (m *Member) History() int64 { return m.machine.RecountAging() }

// CompactedTo returns the revision below which nothing is stored, or -1 before the first
// compaction. Call it during or after a turn.
func (m *Member) CompactedTo() int64 { return m.machine.CompactedTo() }

// Renew restarts a lease's TTL. done is called in a later turn with the TTL in seconds, which is 0
// if the lease is unknown or expiring. After an error the outcome is unknown. The request goes to
// the leader, which responds once a quorum has confirmed its leadership.
func (m *Member) Renew(id int64, done func(ttl int64, err error)) {
	m.leaseClient.Renew(id, done)
}

// TimeToLive requests a lease's granted and remaining TTL from the leader, as Renew does. done is
// called in a later turn.
func (m *Member) TimeToLive(id int64, done func(t lease.TTL, err error)) {
	m.leaseClient.TimeToLive(id, done)
}

// LeaseDeadlines returns the lease deadlines in arbitrary order. Only the leader has them. It takes
// O(n) time. Call it within a turn.
func (m *Member) LeaseDeadlines() []lease.Deadline { return m.leaseLeader.Deadlines() }

// Propose submits a request to the Raft log, and takes ownership of it. It chooses the id of a
// LeaseGrant that has none.
//
// done is called in a later turn. If Applied.Index is set, the entry was applied, and the error is
// the state machine's. Otherwise the outcome is unknown, unless CertainlyNotApplied.
func (m *Member) Propose(rank core.Priority, request *pb.InternalRaftRequest, done func(core.Applied, error)) {
	m.proposals.Propose(rank, request, done)
}

// Linearize requests a view that contains every write that any member acknowledged before this
// call. done is called in a later turn, with an error or a pinned view that it must release.
func (m *Member) Linearize(rank core.Priority, done func(*statemachine.View, error)) {
	if m.env.Stopping() || m.env.Err() != nil {
		m.env.AfterTurn(func() { done(nil, core.ErrStopped) })
		return
	}
	m.reads.Linearize(rank, done)
}

// ChangeMembers requests a membership change, and assigns the id of a new member. done is called as
// for Propose.
func (m *Member) ChangeMembers(c membership.Change, done func(core.Applied, error)) {
	m.changes.Request(c, done)
}

// TransferLeadership transfers leadership to a member. It works only on the leader. done is called
// in this turn or a later one, with nil once that member leads.
func (m *Member) TransferLeadership(to port.MemberID, done func(error)) {
	m.leaderTransfers.Request(to, done)
}

// AwaitLeader calls done once a leader is known, at the end of this turn or later. The error is
// ErrGRPCNoLeader if there has been no leader for an election timeout.
func (m *Member) AwaitLeader(done func(error)) { m.leaderWait.Await(done) }

// AwaitValue calls done when an unreadable value is repaired, or no member has it. It also waits
// for all other known damage, so a reader that has collected many damaged values retries only once.
func (m *Member) AwaitValue(v *store.ValueError, done func()) { m.valueRepair.Await(v, done) }

// CloseFiles closes all files, and discards an unfinished snapshot. That includes the WAL, unless
// Stop has closed it. Call it after all lanes have stopped. Later reads of a value fail.
func (m *Member) CloseFiles() error {
	return errors.Join(m.storage.Close(), m.log.Abort())
}

var markDefragmented = mark.New("a member frees space for a defragmentation request")

// ReleaseSpace implements defragmentation. Nothing is fragmented, so it only frees space, in the
// background:
//
//   - A new snapshot replaces the old one, which may hold deleted or compacted data.
//   - The WAL before it is removed, except for entries that followers are catching up on. A
//     follower that lags later may need a snapshot.
//   - Unused memory returns to the operating system.
func (m *Member) ReleaseSpace() {
	if m.env.Err() != nil || m.log.Closing() || m.bootstrap != nil {
		return
	}
	markDefragmented.Hit()
	m.storage.Defragment()
	if m.ports.FreeMemory != nil {
		m.ports.FreeMemory()
	}
}
