package check

import (
	"errors"
	"slices"
	"strings"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/statemachine/format"
)

// New has a cluster checked. It must have no seats yet.
func New(of *cluster.Cluster) *Checks {
	c := &Checks{
		Cluster: of,
		ledger:  newLedger(of.Setup.Node.ClusterID),
		whatIfs: of.World.Stream("what if"),
	}
	c.listenToLives()
	c.listenToTurns()
	c.listenToLog()
	c.listenToReads()
	c.listenToRunAhead()
	c.listenToBucket()
	c.listenToFileNames()
	return c
}

// life is what the checks know of a member in one life.
type life struct {
	*cluster.Process
	checks *Checks
	// applies is the entry that is being applied, and reads how often its disk had been read before.
	applies node.LogEntry
	reads   uint64
	// reached is what it has applied up to, and surveyed the entry after which it was surveyed last.
	reached, surveyed uint64
	// removed is the revision below which it has removed everything.
	removed int64
	// promised is what it has told others. committed is its commit index after the last turn, and
	// led the last term in which it has led at the end of one.
	promised       *replicas.Promised
	committed, led uint64
	// syncs are those of its disks after the last turn, and step how far it was in a change of the
	// members then, whose first step came with the entry changeFrom.
	syncs, changeFrom uint64
	step              changeStep
	roots             roots
	garbage           garbage
	// stepWrites counts the writes to its own snapshot in the running job of a lane.
	stepWrites int
	wal        walProgress
	claims     claims
}

func (c *Checks) lifeOf(p *cluster.Process) *life {
	l := cluster.Local[life](p)
	l.Process, l.checks = p, c
	return l
}

// Reached is the last entry that a member has applied.
func (c *Checks) Reached(p *cluster.Process) uint64 { return c.lifeOf(p).reached }

// Committed is a member's commit index after its last turn.
func (c *Checks) Committed(p *cluster.Process) uint64 { return c.lifeOf(p).committed }

// CommittedEnd is the last entry that any member has committed.
func (c *Checks) CommittedEnd() wal.LogEnd {
	index := c.steps.commits.Highest()
	return wal.LogEnd{Index: index, Term: c.CommittedTerm(index)}
}

// CommittedTerm is the term of a committed entry, or 0 if it is not known.
func (c *Checks) CommittedTerm(index uint64) uint64 { return c.steps.commits.TermOf(index) }

func (c *Checks) listenToLives() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		l := c.lifeOf(p)
		ports.SnapshotDisk = guardedDisk{ports.SnapshotDisk, l}
		ports.WALLane = timedLane{ports.WALLane, l}
		ports.SnapshotLane = timedLane{ports.SnapshotLane, l}
	})
	c.On.Started.Add(func(p *cluster.Process) { c.lifeOf(p).checkStart() })
	c.On.Damaged.Add(
		func(p *cluster.Process, _ string, _ int64, _ bool) { c.lifeOf(p).disturb(stuckTicks) })
	c.On.Cleaned.Add(func(p *cluster.Process, files []uint32) { c.lifeOf(p).cleaned(files) })
	c.On.RoleChanged.Add(func(p *cluster.Process, s node.Standing) {
		if c.Headers.Reached(s.Term, s.Role == node.Leader); s.Role == node.Leader {
			c.leads(c.lifeOf(p), s.Term)
		}
	})
	c.On.Failed.Add(func(p *cluster.Process, err error) {
		// An uninitialized member needs both disks, for its lineage.
		if errors.Is(err, port.ErrNoSpace) && !p.Seat.Host.Disk("wal").Bounded() &&
			!verdict.FullAtFirstStart.If(&c.Counts,
				strings.Contains(err.Error(), "write the data directory's lineage")) {
			c.Failf("a member whose log has room does not end for want of room for a snapshot",
				"%s: %v", p.Seat.Name, err)
		}
	})
}

func (c *Checks) listenToTurns() {
	c.On.Receiving.Add(func(p *cluster.Process, _ port.MemberID, payload []byte) []byte {
		mayRead(p.Seat, payload)
		c.lifeOf(p).mayReadSlowly(payload)
		return payload
	})
	c.On.Sending.Add(func(m cluster.Message) bool {
		c.lifeOf(m.From).sends(m.Payload)
		return false
	})
	c.On.Peers.Add(func(p *cluster.Process, peers []port.Peer) { c.sendsAway(p.Seat.Name, peers) })
	c.On.TurnEnding.Add(func(p *cluster.Process) { c.lifeOf(p).beforeTurnEnd() })
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		l := c.lifeOf(p)
		l.afterTurn()
		l.checkClaims()
		l.survey()
		l.endSlowRead()
		l.spaceComesBack()
		if to := p.Member.CompactedTo(); to != l.removed {
			l.removed = to
			c.swept(l)
		}
		return false
	})
}

func (c *Checks) listenToLog() {
	c.On.Writing.Add(func(p *cluster.Process, first, last uint64, durable bool) {
		if p.Role == node.Leader && !durable {
			c.turns.writes(first, last, c.Now())
		}
	})
	c.On.Committed.Add(func(p *cluster.Process, e node.LogEntry) { c.committed(c.lifeOf(p), e) })
	c.On.PutOff.Add(
		func(p *cluster.Process, index uint64, places []int) { c.lifeOf(p).putOff(index, places) })
	c.On.Applied.Add(func(p *cluster.Process, s node.StateMark) {
		c.lifeOf(p).appliedInMemory()
		c.state(c.lifeOf(p), s, false)
	})
	c.On.Installed.Add(func(p *cluster.Process, s node.StateMark) { c.state(c.lifeOf(p), s, true) })
	c.On.Reconfigured.Add(func(p *cluster.Process, change cluster.Change) {
		c.Violated(c.Changes.Now(change.Index, change.Now))
		// Only a removal from a live cluster: a new one begins without the old one's members.
		if !change.Newest || c.lifeOf(p).applies.Index != change.Index ||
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
