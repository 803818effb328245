package sim

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/space"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// checks joins a run to the promises in linearizability: some are held while the run goes on, the others when it is over.
type checks struct {
	run        *Run
	replicas   replicas.Equality
	headers    replicas.Headers
	durability replicas.Durability
	leaders    replicas.Leaders
	members    replicas.Members
	kept       replicas.Kept
	changes    replicas.Changes
	removed    replicas.Removed
	steps      steps

	// log is all committed requests in order, each batch once, as seen by the first member to apply it.
	log     []linearizability.Applied
	next    uint64                       // index of the first entry that no member has applied yet
	last    uint64                       // the term of the one before
	format  format.Version               // the cluster's, before that entry
	applied map[statemachine.Origin]bool // looked up, never ranged
	newest  map[uint64]uint64            // a proposer's newest incarnation in the log; looked up, never ranged
	reached map[*resident]uint64         // what each life has applied up to; looked up, never ranged
	// first says when the first member applied each entry, from index 1 on, and tenures when a leader applied entries of its own term.
	first  []linearizability.Moment
	signed []bool // says of each entry, from index 1 on, whether it has a place for authors
	// unixMs is when an entry was proposed, if it says so. Looked up, never ranged.
	unixMs  map[uint64]int64
	putOff  map[string]int // see putOffAgain
	tenures []leases.Tenure
	begun   []int64          // see leases.Bounds.Begun; fault_doze.go adds to it
	led     map[uint64]int64 // when a leader last applied an entry; looked up, never ranged
	turns   turns
	term    uint64   // of the newest leader that was at work
	working uint64   // of the last tenure
	corrupt []uint64 // members for which the alarm for corruption is up
	picture func(io.Writer) error
	judging bool // the run is over
}

func newChecks(r *Run) *checks {
	return &checks{run: r, steps: newSteps(), next: 1, format: format.Oldest, applied: make(map[statemachine.Origin]bool), newest: make(map[uint64]uint64), led: make(map[uint64]int64),
		turns:  turns{written: make(map[uint64]int64)},
		unixMs: make(map[uint64]int64), putOff: map[string]int{},
		reached: make(map[*resident]uint64)}
}

// committed sees an entry that a member is about to apply.
func (c *checks) committed(r *resident, e node.LogEntry) {
	c.run.failFor(c.kept.Committed(e.Index, e.Term))
	hash := xxhash.Sum64(e.Data)
	c.run.failFor(c.durability.Committed(uint64(r.seat.peer.ID), e.Index, e.Term, hash))
	if r.role == node.Leader {
		c.led[e.Index] = c.run.now()
		if e.Term == r.term {
			c.noteTenure(e)
		}
	}
	if e.Index != c.next {
		return
	}
	c.next++
	c.entryIsNew(e, hash)
	c.last = e.Term
	c.signed = append(c.signed, statemachine.Needs(e.Data) >= format.Authors)
	c.first = append(c.first, linearizability.Moment{Stamp: c.run.stamp(), Time: c.run.now()})
	c.turns.sizes = append(c.turns.sizes, len(e.Data))
	b, err := statemachine.Decode(e.Data, format.Newest)
	if err != nil {
		c.changed(e)
		return
	}
	c.unixMs[e.Index] = b.UnixMs
	c.removed.Proposed(e.Index, b.Proposer, c.members.RemovedBy(b.Proposer))
	if needs := statemachine.Needs(e.Data); b.Raise == 0 && needs > c.format {
		c.run.fail(&Failure{Promise: "the format version is raised before it is used",
			Story: fmt.Sprintf("entry %d is written in format version %d, and the cluster's is %d", e.Index, needs, c.format)})
	}
	name := b.Origin
	if now := c.members.Now(); !now.Has(b.Proposer) {
		return // who was removed changes nothing any more
	}
	if c.applied[name] || b.Incarnation < c.newest[b.Proposer] {
		// The state machine's rule, made anew and naively: a batch counts once, and a batch of a proposer's earlier life does not count after one
		// of a later life.
		c.run.counts.Duplicates++
		return
	}
	c.applied[name], c.newest[b.Proposer] = true, b.Incarnation
	if b.Raise > c.format {
		c.format = b.Raise
		c.run.raises(e.Term, b.Raise)
	}
	signed := 0
	for _, run := range b.Callers {
		for range run.Requests {
			run.Caller.Sign(b.Requests[signed])
			signed++
		}
	}
	for i, req := range b.Requests {
		req.ProtoReflect().SetUnknown(nil) // the model decides without the proposer's findings
		c.log = append(c.log, linearizability.Applied{Index: e.Index, Position: uint32(i), Request: req})
		delete(c.steps.departing, req.GetClusterMemberAttrSet().GetMember_ID())
		if a := req.GetAlarm(); a.GetAlarm() == pb.AlarmType_CORRUPT && a.GetMemberID() == 0 {
			c.doubted(a)
		}
	}
}

// changed sees an entry that is raft's own: empty, or a change of the members.
func (c *checks) changed(e node.LogEntry) {
	var cc raftpb.ConfChange
	if len(e.Data) == 0 || proto.Unmarshal(e.Data, &cc) != nil {
		return
	}
	if cc.GetType() == raftpb.ConfChangeRemoveNode {
		c.changes.Removes(cc.GetNodeId(), e.Index)
	}
	if b, err := statemachine.Decode(cc.GetContext(), format.Newest); err == nil {
		c.removed.Proposed(e.Index, b.Proposer, c.members.RemovedBy(b.Proposer))
	}
}

// doubted keeps the members for which the alarm for corruption is up.
func (c *checks) doubted(a *pb.AlarmRequest) {
	others := slices.DeleteFunc(c.corrupt, func(id uint64) bool { return id == a.GetMemberID() })
	switch a.GetAction() {
	case pb.AlarmRequest_ACTIVATE:
		c.corrupt = append(others, a.GetMemberID())
	case pb.AlarmRequest_DEACTIVATE:
		c.corrupt = others
	}
}

// state sees which state a member has come to, by an entry or by a snapshot that it installed.
func (c *checks) state(r *resident, s node.StateMark, installed bool) {
	if last := c.reached[r]; s.Index <= last || !installed && last != 0 && s.Index != last+1 {
		c.run.fail(&Failure{Promise: "order of application",
			Story: fmt.Sprintf("%s applies entry %d after %d", r.seat.name, s.Index, last)})
	}
	c.reached[r] = s.Index
	c.run.failFor(c.replicas.Observe(uint64(r.seat.peer.ID), s.Index, s.Hash))
	if before, known := c.replicas.At(s.Index - 1); known {
		c.run.failFor(c.removed.Applied(uint64(r.seat.peer.ID), s.Index, before, s.Hash))
	}
}

// swept sees a member that has finished removing what a compaction made unreachable, at the end of that turn.
func (c *checks) swept(r *resident) {
	published, stored := r.member.Sizes()
	c.run.counts.Removals++
	if published != stored {
		c.run.fail(&Failure{Promise: "published figures are true",
			Story: fmt.Sprintf("%s says that it stores %d bytes, and stores %d", r.seat.name, published, stored)})
	}
}

// leads sees a member become leader.
func (c *checks) leads(r *resident, term uint64) {
	c.run.figures.leader[term] = uint64(r.seat.peer.ID)
	c.kept.Elected(term)
	c.steps.electedAt[term] = c.run.now()
	c.run.failFor(c.leaders.Leads(uint64(r.seat.peer.ID), uint64(r.seat.host.Epoch()), term))
	c.run.noteAway(term)
}

// porcupineWithin bounds porcupine's search in a run. What it has not decided by then is counted; the witness has judged it in any case.
const porcupineWithin = 2 * time.Second

// tenureGap is how long nothing may be applied by a leader for it still to count as one that can commit.
const tenureGap = int64(time.Second)

// noteTenure notes that a leader applies an entry of its own term, which is a sign that it can do its work. That the entry is committed would be no
// such sign: where the leader's disk is slow, the others commit it without the leader, and it knows of a lease only later.
//
// It is no such sign either where the entry had to wait for its turn: what this leader adds to its
// log now comes after all that waits there.
func (c *checks) noteTenure(e node.LogEntry) {
	now, term := c.run.now(), e.Term
	if term < c.term {
		return // its successor is at work
	}
	if term > c.term {
		c.term, c.begun = term, append(c.begun, now)
	}
	if len(c.corrupt) > 0 {
		return // nobody can end a lease in a corrupt store
	}
	if c.turns.waited(&c.run.setup.Node.Limits, e, c.led) > tenureGap {
		return
	}
	if n := len(c.tenures); n > 0 && term == c.working && now-c.tenures[n-1].To <= tenureGap {
		c.tenures[n-1].To = now
		return
	}
	c.working, c.tenures = term, append(c.tenures, leases.Tenure{From: now, To: now})
}

// judge holds the whole history to what was promised.
func (c *checks) judge() {
	r := c.run
	c.judging = true
	r.failFor(requests.CheckWitnessServing(c.log, r.history, func(in *pb.InternalRaftRequest) bool {
		return served(in) || r.counts.Floods > 0 && isFlood(in) || r.setup.unasked(in)
	}))
	if r.failure == nil {
		r.failFor(requests.CheckRevisions(r.history))
	}
	truth := linearizability.NewTruth(c.log, func(index uint64) linearizability.Moment { return c.first[index-1] })
	for _, promise := range []func() *linearizability.Violation{
		func() *linearizability.Violation {
			limits := r.gate.Limits
			return requests.CheckShapes(c.log, r.history, requests.Limits{TxnOps: limits.MaxTxnOps, RequestBytes: limits.MaxRequestBytes})
		},
		func() *linearizability.Violation { return watches.Check(truth, r.watches) },
		func() *linearizability.Violation {
			return watches.CheckCaughtUp(truth, r.watches, truth.Revision())
		},
		func() *linearizability.Violation { return requests.CheckPrompt(r.calm.waits, r.calm.Calm) },
		func() *linearizability.Violation { return watches.CheckPrompt(truth, r.watches, r.calm.Calm) },
		func() *linearizability.Violation {
			return leases.Check(truth, r.leases, r.leaseLists, c.leaseBounds())
		},
		func() *linearizability.Violation { return locks.Check(truth, r.locks, c.leaseBounds()) },
		func() *linearizability.Violation { return locks.CheckPrompt(truth, r.locks, r.calm.Calm) },
		func() *linearizability.Violation { return c.judgeAccess(truth) },
		func() *linearizability.Violation {
			return requests.CheckAuthors(truth, r.history, r.authored, func(index uint64) bool { return c.signed[index-1] })
		},
		func() *linearizability.Violation { return space.CheckHistory(truth, c.history()) },
		func() *linearizability.Violation { return space.CheckReserve(truth, r.history) },
		func() *linearizability.Violation {
			return locks.CheckElections(truth, r.elections, r.observed)
		},
		func() *linearizability.Violation { return locks.CheckObserversCaughtUp(truth, r.observed) },
		func() *linearizability.Violation { return replicas.CheckBackups(c.log, r.backups) },
	} {
		if r.failure == nil {
			r.failFor(promise())
		}
	}
	// Also where the witness has found something: a picture helps.
	history := requests.Settle(truth.Effective(), requests.WithServed(truth, r.history))
	history = slices.DeleteFunc(history, func(o linearizability.Operation) bool { return isOfFlood(o.Request) })
	report, v := requests.CheckPorcupine(history, func(i int) string {
		if i < len(r.groups) {
			return r.groups[i]
		}
		return groupServed(history[i].Request)
	}, porcupineWithin)
	r.failFor(v)
	r.counts.Judged, r.counts.Undecided = uint64(report.Judged), uint64(report.Undecided)
	c.picture = report.Picture
}

func (c *checks) judgeAccess(truth *linearizability.Truth) (v *linearizability.Violation) {
	if r := c.run; r.setup.Users {
		r.counts.Access, v = access.Check(access.Run{Truth: truth, History: r.history, Calls: r.accesses, Watches: r.watches, RanOut: r.ranOut})
	}
	return v
}

// leaseSlack is how long a leader that can commit may take to learn of a lease and to have its end, or a checkpoint, applied: some ticks and a commit.
// With slow disks a commit takes several times as long as the pause between two entries: it waits for the write under way and for its own, on
// the leader and on a follower.
const leaseSlack = 6 * tenureGap

func (c *checks) leaseBounds() leases.Bounds {
	n := &c.run.setup.Node
	return leases.Bounds{Drift: driftMost, Led: func(index uint64) int64 { return c.led[index] }, Tenures: c.tenures, Begun: c.begun, LeastTTL: c.run.gate.Limits.MinLeaseTTL, Checkpoint: int64(n.LeaseCheckpointInterval),
		Promotion: int64(n.TickInterval) * int64(n.ElectionTicks), Slack: leaseSlack, Now: c.run.now()}
}

// served says whether a request in the log may be one that a member makes on behalf of a call of the lock or election service.
func served(r *pb.InternalRaftRequest) bool {
	switch {
	case r.GetLeaseRevoke() != nil: // leases end by themselves
		return true
	case r.GetTxn() != nil:
		return inQueue(r.GetTxn().GetCompare())
	case r.GetDeleteRange() != nil:
		return isQueueKey(r.GetDeleteRange().GetKey())
	}
	return false
}

func inQueue(compares []*pb.Compare) bool {
	return len(compares) == 1 && isQueueKey(compares[0].GetKey())
}

// isQueueKey says whether a key is one of the lock's or the election's queue.
func isQueueKey(key []byte) bool {
	return bytes.HasPrefix(key, lockName) || bytes.HasPrefix(key, electionName)
}

// groupServed is the group of the keys of a request that a member has made.
func groupServed(m proto.Message) string {
	key := []byte(nil)
	switch r := m.(type) {
	case *pb.TxnRequest:
		if len(r.GetCompare()) == 0 {
			return "" // none of theirs: the run has failed already
		}
		key = r.GetCompare()[0].GetKey()
	case *pb.DeleteRangeRequest:
		key = r.GetKey()
	default:
		return "" // the end of a lease
	}
	if bytes.HasPrefix(key, lockName) {
		return lockGroup
	}
	return electionGroup
}
