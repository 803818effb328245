package check

import (
	"errors"
	"slices"
	"strings"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/format"
)

// New adds the checks to a cluster, which must have no members yet.
func New(cl *cluster.Cluster) *Checks {
	c := &Checks{
		Cluster:  cl,
		ledger:   newLedger(cl.Setup.Node.ClusterID),
		imageRNG: cl.World.Stream("what if"),

		imageSteps:  map[string]int{},
		lossAllowed: map[*cluster.Cluster]skips.Exemption{},
	}
	c.addProcessChecks()
	c.addTurnChecks()
	c.addLogChecks()
	c.addReadChecks()
	c.addRunAheadChecks()
	c.addBucketChecks()
	c.addFileNameChecks()
	c.addCopyChecks()
	c.addRemovalChecks()
	c.addImageSteps()
	c.addFollowerChecks()
	c.addQuorumChecks()
	c.addAcknowledgedChecks(cl)
	c.On.Rival.Add(c.addAcknowledgedChecks)
	return c
}

// processState is the per-process state of the checks.
type processState struct {
	*cluster.Process
	checks *Checks
	// applying is the current entry, and readsBeforeApply the disk's read count before it.
	applying         core.LogEntry
	readsBeforeApply uint64
	// applied is the applied index. usageCheckedAt is the index of the last checkUsage, plus a
	// delay for large stores.
	applied, usageCheckedAt uint64
	// compactedTo is the revision up to which compaction has finished.
	compactedTo int64
	// sent has the votes and acknowledgements that the process has sent. committed is its
	// commit index after the last turn, and ledTerm the last term in which it ended a turn as
	// leader.
	sent               *replicas.SentState
	committed, ledTerm uint64
	// syncs and step are its fsync count and its step in a membership change, as last sampled.
	// changeIndex is its last index at that change's first step.
	syncs, changeIndex uint64
	step               changeStep
	imageDue           bool // a step has requested an image after the next fsync
	historyDue         bool // a snapshot or a compaction has replaced the revision history
	roots              rootState
	garbage            garbageState
	copies             copiesState
	// stepWrites counts the writes to its own snapshot in the running job of a lane.
	stepWrites int
	wal        walProgress
	claims     claims
	announced  format.Version // the version that it last said it needs
}

func (c *Checks) stateOf(p *cluster.Process) *processState {
	ps := cluster.Local[processState](p)
	ps.Process = p
	ps.checks = c
	return ps
}

// AppliedIndex returns a member's applied index, or 0 if it has only loaded its snapshot so far.
func (c *Checks) AppliedIndex(p *cluster.Process) uint64 { return c.stateOf(p).applied }

// Committed returns a member's commit index after its last turn.
func (c *Checks) Committed(p *cluster.Process) uint64 { return c.stateOf(p).committed }

// CommittedEnd returns the last entry that any member has committed.
func (c *Checks) CommittedEnd() wal.LogEnd {
	index := c.steps.commits.Highest()
	return wal.LogEnd{Index: index, Term: c.CommittedTerm(index)}
}

// CommittedTerm returns the term of a committed entry, or 0 if it is unknown.
func (c *Checks) CommittedTerm(index uint64) uint64 { return c.steps.commits.TermOf(index) }

func (c *Checks) addProcessChecks() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ps := c.stateOf(p)
		ports.SnapshotDisk = checkedDisk{ports.SnapshotDisk, ps}
		ports.WALLane = timedLane{ports.WALLane, ps}
		ports.SnapshotLane = timedLane{ports.SnapshotLane, ps}
	})
	c.On.Started.Add(func(p *cluster.Process) { c.stateOf(p).checkStart() })
	c.On.Damaged.Add(
		func(p *cluster.Process, _ string, _ int64, _ bool) { c.stateOf(p).deferGarbageCheck(stuckTicks) })
	c.On.Cleaned.Add(func(p *cluster.Process, files []uint32) { c.stateOf(p).checkCleaningMargin(files) })
	c.On.RoleChanged.Add(func(p *cluster.Process, s core.RaftState) {
		c.Headers.ObserveTerm(s.Term, s.Role == core.Leader)
		if s.Role == core.Leader {
			c.handleElected(c.stateOf(p), s.Term)
		}
	})
	c.On.Failed.Add(func(p *cluster.Process, err error) {
		// An uninitialized member needs both disks, to write its disk id (the lineage file).
		if errors.Is(err, port.ErrNoSpace) && !p.Replica.Host.Disk("wal").Bounded() &&
			!skips.FullAtFirstStart.If(&c.Counts,
				strings.Contains(err.Error(), "write the data directory's lineage")) {
			c.Failf("a member whose log has room does not end for want of room for a snapshot",
				"%s: %v", p.Replica.Name, err)
		}
	})
}

func (c *Checks) addTurnChecks() {
	c.On.Receiving.Add(func(p *cluster.Process, _ port.MemberID, payload []byte) []byte {
		checkReadable(p.Replica, payload)
		c.stateOf(p).maybeStartSlowRead(payload)
		return payload
	})
	c.On.Sending.Add(func(m cluster.Message) bool {
		c.stateOf(m.From).checkSend(m.Payload)
		c.checkForwardedFormat(m)
		return false
	})
	c.On.Peers.Add(func(p *cluster.Process, peers []port.Peer) { c.checkRemovedPeers(p.Replica.Name, peers) })
	c.On.Announcing.Add(func(p *cluster.Process, f port.Formats) { c.stateOf(p).checkAnnouncement(f) })
	c.On.TurnEnding.Add(func(p *cluster.Process) { c.stateOf(p).beforeTurnEnd() })
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		ps := c.stateOf(p)
		ps.afterTurn()
		ps.checkClaims()
		ps.checkUsage()
		ps.maybeEndSlowRead()
		ps.checkGarbage()
		if to := p.Member.CompactedTo(); to != ps.compactedTo {
			ps.compactedTo = to
			ps.copies.turnsLeft = 0
			ps.historyDue = true
			c.Counts.Removals++
		}
		ps.maybeCheckHistory()
		return false
	})
}

func (c *Checks) addLogChecks() {
	c.On.Writing.Add(func(p *cluster.Process, first, last uint64, durable bool) {
		if p.Role == core.Leader && !durable {
			c.sendQueue.recordWrite(first, last, c.Now())
		}
	})
	c.On.Committed.Add(func(p *cluster.Process, e core.LogEntry) { c.handleCommitted(c.stateOf(p), e) })
	c.On.Deferred.Add(
		func(p *cluster.Process, index uint64, positions []int) { c.stateOf(p).handleAborted(index, positions) })
	c.On.Applied.Add(func(p *cluster.Process, s core.IndexedHash) {
		c.stateOf(p).checkNoDiskReads()
		c.checkState(c.stateOf(p), s, false)
	})
	c.On.Installed.Add(func(p *cluster.Process, s core.IndexedHash) {
		c.checkState(c.stateOf(p), s, true)
		c.stateOf(p).historyDue = true
		c.stateOf(p).garbage.savesOldState = c.Saving == p.Replica
	})
	c.On.Reconfigured.Add(func(p *cluster.Process, change cluster.Change) {
		c.Violated(c.Changes.Check(change.Index, change.Now))
		c.checkMemberChange(change)
		// Only a removal from a live cluster counts: a recovered cluster starts without the old
		// one's members.
		if !change.Newest || c.stateOf(p).applying.Index != change.Index ||
			c.format < format.Departures {
			return
		}
		for _, id := range slices.Concat(change.Before.Voters, change.Before.Learners) {
			if !change.Now.Has(id) {
				c.steps.departing[id] = true
			}
		}
	})
}
