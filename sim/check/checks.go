// Package check checks the invariants of a simulated run at each step, and records the committed
// log. Package client checks the operation history against that log. Checks run in the cluster's
// hooks, on its goroutine.
package check

import (
	"time"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Checks checks the invariants of one cluster.
type Checks struct {
	*cluster.Cluster
	ledger
	// Older is the older build's newest format in a mixed cluster, and otherwise 0.
	Older format.Version
	// OnDeferred is called for each request that is aborted on a read-set conflict, to be retried.
	OnDeferred func(observed.Applied)
	// Saving is the member from which a client is reading a snapshot, or nil.
	Saving *cluster.Replica

	downAtElection []downMember
	oldTerms       []uint64     // whose leaders were elected below the floor
	imageRNG       *prng.Source // see crashimage.go
	slowReadRNG    *prng.Source // see roots.go; nil disables slow readers
	backups        backupState
	// imageSteps counts the steps of each kind: see imagesteps.go. It is never iterated.
	imageSteps map[string]int
	// lossAllowed has the rivals that may lack acknowledged writes. It is never iterated.
	lossAllowed map[*cluster.Cluster]skips.Exemption
}

// ledger records one cluster's log. Its maps are never iterated.
type ledger struct {
	States     replicas.Equality
	Headers    replicas.Headers
	Durability replicas.Durability
	Kept       replicas.AckedEntries
	Changes    replicas.MembershipChanges
	leaders    replicas.Leaders
	removed    replicas.RemovedProposers
	steps      stepState
	gaps       gapState
	acked      ackedWrites
	histories  histories

	// Log is all committed requests in order, each batch once, as the first member applies them.
	Log []observed.Applied
	// Next is the index of the first entry that no member has applied yet. Last is the term of the
	// entry before it.
	Next, Last     uint64
	format         format.Version // the cluster's data format before entry Next
	upgradeIndex   uint64         // the entry that last upgraded it
	serving        bool           // the cluster version is set
	appliedOrigins map[logentry.Origin]bool
	// Newest is each proposer's newest incarnation in the log.
	Newest map[uint64]uint64
	// First is when each entry was first applied, from index 1 on. Signed is whether each entry's
	// format records the authors of its requests.
	First  []observed.Timestamp
	Signed []bool
	// UnixMs is when an entry of requests was proposed, or 0. Led is when a leader last applied it.
	// Both are keyed by index.
	UnixMs, Led map[uint64]int64
	// ClockError is how far UnixMs is ahead of the true time.
	ClockError map[uint64]time.Duration
	// Tenures are the intervals in which a leader applied entries of its term. Begun has the times
	// at which lease timers restarted: see leases.Bounds.
	Tenures      []leases.Tenure
	Begun        []int64
	sendQueue    sendQueue
	leaderTerm   uint64 // of the newest active leader
	tenureTerm   uint64 // of the last tenure
	corruptAlarm bool   // the cluster-wide CORRUPT alarm is active
}

func newLedger(cluster uint64) ledger {
	return ledger{Headers: replicas.Headers{Cluster: cluster}, steps: newStepState(), Next: 1,
		format: format.Oldest, appliedOrigins: map[logentry.Origin]bool{}, Newest: map[uint64]uint64{},
		ClockError: map[uint64]time.Duration{}, histories: histories{},
		UnixMs: map[uint64]int64{}, Led: map[uint64]int64{}, sendQueue: sendQueue{writtenAt: map[uint64]int64{}}}
}

// Reset resets the checks for a new cluster, whose initial state contains the given requests.
func (c *Checks) Reset(initial *statemachine.View, requests []observed.Applied) {
	index, _ := initial.Applied()
	c.ledger = newLedger(c.Setup.Node.ClusterID)
	c.Memberships = replicas.Members{}
	c.Log, c.Next, c.format = requests, index+1, initial.Format()
	c.serving = initial.ClusterVersion() != ""
	c.First = make([]observed.Timestamp, index)
	c.Signed = make([]bool, index)
	c.sendQueue.sizes = make([]int, index)
}

// CommittedLog returns the model of the committed log so far.
func (c *Checks) CommittedLog() *observed.CommittedLog {
	return observed.NewCommittedLog(c.Log, func(index uint64) observed.Timestamp { return c.First[index-1] })
}

// handleCommitted checks and records an entry that a member is about to apply.
func (c *Checks) handleCommitted(ps *processState, e core.LogEntry) {
	ps.applying, ps.readsBeforeApply = e, ps.Replica.Host.Disk("snap").Reads()
	c.Violated(c.Kept.Committed(e.Index, e.Term))
	hash := xxhash.Sum64(e.Data)
	c.Violated(c.Durability.Committed(uint64(ps.Replica.Peer.ID), e.Index, e.Term, hash))
	if ps.Role == core.Leader {
		c.Led[e.Index] = c.Now()
		if e.Term == ps.Term {
			c.recordTenure(e)
		}
	}
	ps.checkCommit(e.Index - 1)
	if e.Index == c.upgradeIndex {
		ps.checkBarrier()
	}
	if e.Index != c.Next {
		return
	}
	c.Next++
	ps.checkFirstApply(e)
	c.recordNewEntry(e, hash)
	c.Last = e.Term
	c.Signed = append(c.Signed, logentry.Needs(e.Data) >= format.Authors)
	c.First = append(c.First, observed.Timestamp{Stamp: c.Stamp(), Time: c.Now()})
	c.sendQueue.sizes = append(c.sendQueue.sizes, len(e.Data))
	b, err := logentry.Decode(e.Data, format.Newest)
	if err != nil {
		c.handleRaftEntry(e)
		return
	}
	if len(b.Requests) > 0 {
		c.UnixMs[e.Index] = b.UnixMs
		c.checkDate(e.Index, b)
	}
	c.removed.Proposed(e.Index, b.Proposer, c.Memberships.RemovedBy(b.Proposer))
	if needs := logentry.Needs(e.Data); b.Raise == 0 && needs > c.format {
		c.Failf("the format version is raised before it is used", "entry %d is written in format version %d, and the cluster's is %d", e.Index, needs, c.format)
	}
	c.checkFloor(e, b)
	origin := b.Origin
	if origin == (logentry.Origin{}) && b.Raise != 0 { // a bootstrap entry has no proposer
		c.format = max(c.format, b.Raise) // a restored state may be newer
		return
	}
	if now := c.Memberships.Current(); !now.Has(b.Proposer) {
		return // a removed member's batch has no effect
	}
	if c.appliedOrigins[origin] || b.Incarnation < c.Newest[b.Proposer] {
		// This naively reimplements the state machine's deduplication. A batch counts once, and not
		// after one from a later incarnation of its proposer.
		c.Counts.Duplicates++
		return
	}
	c.appliedOrigins[origin], c.Newest[b.Proposer] = true, b.Incarnation
	c.checkBackupNote(b.Note)
	if b.Raise > c.format {
		c.format = b.Raise
		c.upgradeIndex = e.Index
		ps.checkBarrier()
		c.checkFormatUpgrade(e.Term, b.Raise)
	}
	signed := 0
	for _, group := range b.Callers {
		for range group.Requests {
			group.Caller.Sign(b.Requests[signed])
			signed++
		}
	}
	skipTo := c.checkGap(e, b)
	for i, req := range b.Requests {
		req.ProtoReflect().SetUnknown(nil) // the model ignores the proposer's read set
		c.Log = append(c.Log, observed.Applied{Index: e.Index, Position: uint32(i),
			Request: req, SkipTo: skipTo})
		skipTo = 0
		if req.GetClusterVersionSet() != nil {
			c.checkServingFormat(e.Index)
		}
		delete(c.steps.departing, req.GetClusterMemberAttrSet().GetMember_ID())
		c.checkAlarmCleared(b.Proposer, req)
		if compaction := req.GetCompaction(); compaction != nil {
			ps.recordHistory(compaction.GetRevision())
		}
		if logentry.IsAuth(req) {
			ps.copies.turnsLeft = 0
		}
		if a := req.GetAlarm(); a.GetAlarm() == pb.AlarmType_CORRUPT && a.GetMemberID() == 0 &&
			a.GetAction() != pb.AlarmRequest_GET {
			c.corruptAlarm = a.GetAction() == pb.AlarmRequest_ACTIVATE
		}
	}
}

// handleRaftEntry records an empty entry or a membership change.
func (c *Checks) handleRaftEntry(e core.LogEntry) {
	var cc raftpb.ConfChange
	if len(e.Data) == 0 || proto.Unmarshal(e.Data, &cc) != nil {
		return
	}
	if cc.GetType() == raftpb.ConfChangeRemoveNode {
		c.Changes.RemovalRequested(cc.GetNodeId(), e.Index)
	}
	if b, err := logentry.Decode(cc.GetContext(), format.Newest); err == nil {
		c.removed.Proposed(e.Index, b.Proposer, c.Memberships.RemovedBy(b.Proposer))
		// An undetected old copy may use the number again, for a batch that then has no effect.
		if b.Origin != (logentry.Origin{}) {
			c.appliedOrigins[b.Origin] = true
		}
		c.steps.change, c.steps.changeIndex = b.Change, e.Index
		if b.Change != nil && b.Change.Kind == logentry.Replace {
			c.Changes.RemovalRequested(b.Change.Member.Replaces, e.Index)
		}
	}
}

// checkState checks a member's state after it has applied an entry or installed a snapshot.
func (c *Checks) checkState(ps *processState, s core.IndexedHash, installed bool) {
	if last := ps.applied; s.Index <= last || !installed && last != 0 && s.Index != last+1 {
		c.Failf("order of application", "%s applies entry %d after %d", ps.Replica.Name, s.Index,
			last)
	}
	ps.applied = s.Index
	c.Violated(c.States.Observe(uint64(ps.Replica.Peer.ID), s.Index, s.Hash))
	if before, known := c.States.At(s.Index - 1); known {
		c.Violated(c.removed.Applied(uint64(ps.Replica.Peer.ID), s.Index, before, s.Hash))
	}
}

// handleElected checks and records a new leader.
func (c *Checks) handleElected(ps *processState, term uint64) {
	c.Kept.Elected(term)
	c.steps.electedAt[term] = c.Now()
	c.Violated(c.leaders.Elected(uint64(ps.Replica.Peer.ID), uint64(ps.Replica.Host.Epoch()), term))
	c.recordElection(term)
	c.gaps.recordElection(term)
}

// TenureGap is the longest time that a leader may apply nothing, and still count as able to commit.
const TenureGap = int64(time.Second)

// recordTenure records that a leader applies an entry of its term, which shows that it is working.
// A commit would not show that: the followers can commit without a leader whose disk is slow, and
// that leader learns of a lease only later.
//
// An entry that waited long in the send queue does not count either: the leader's new entries wait
// behind that queue.
func (c *Checks) recordTenure(e core.LogEntry) {
	now, term := c.Now(), e.Term
	if term < c.leaderTerm {
		return // its successor is active
	}
	if term > c.leaderTerm {
		c.leaderTerm, c.Begun = term, append(c.Begun, now)
	}
	if c.sendQueue.waitTime(&c.Setup.Node.Limits, e, c.Led) <= TenureGap {
		c.ExtendTenure(term)
	}
}

// ExtendTenure records that the leader of a term can commit now. In an idle cluster, only the
// absence of faults shows that.
func (c *Checks) ExtendTenure(term uint64) {
	if c.corruptAlarm || term != c.leaderTerm {
		return // no lease can expire in a corrupt store
	}
	now := c.Now()
	if n := len(c.Tenures); n > 0 && term == c.tenureTerm && now-c.Tenures[n-1].To <= TenureGap {
		c.Tenures[n-1].To = now
		return
	}
	c.tenureTerm, c.Tenures = term, append(c.Tenures, leases.Tenure{From: now, To: now})
}
