package node

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/readonly"
)

// core is what all parts of a member share: who it is, its ports, raft and the state machine, what it knows of its term, and the turn that
// runs. A part keeps a pointer to it. It does not know the other parts; the member, which does, sequences them.
type core struct {
	config Config
	ports  Ports
	// incarnation tells this run of the member from its earlier ones; it is durable in the log.
	incarnation uint64
	// logCheck is what leaders' messages have shown about the log with which this run started.
	logCheck logCheck

	// raft and machine are for reading. What changes them is in writable.go.
	raft      readonly.Raft
	machine   readonly.Machine
	confState *raftpb.ConfState

	standing
	turn

	// leaving is a member whose removal was requested here or announced by a follower, and waits for the cluster's format version; 0: none.
	leaving port.MemberID

	// short says that the member is not known to have room to store more: an alarm for space stays.
	// crowded says that a start may not have enough memory for the state and the present log: the
	// next snapshot comes early. The duty shortage sets both.
	short, crowded bool

	stopping bool
	failed   error // why the member can't go on; nil while it can
	// halted has all that waits answered when the member can't go on.
	halted func()
}

// standing is where a member stands in its cluster, as raft said last.
type standing struct {
	term   uint64
	leader port.MemberID // 0: none known
	role   Role
	// leaderLostAt is when the last known leader was lost.
	leaderLostAt port.Instant
}

// turn is what belongs to the turn that runs.
type turn struct {
	now   port.Instant // the time of this turn, once it was asked for
	begun bool         // now is set
	// outcomes are called when the turn's state is published.
	outcomes []func()
	// wanted: something was asked for since the turn's end began, which takes another turn.
	wanted bool
}

// now is the time of this turn.
func (c *core) now() port.Instant {
	if !c.turn.begun {
		c.turn.now, c.turn.begun = c.ports.Clock.Now(), true
	}
	return c.turn.now
}

// later has f called at the end of the turn, when its state is published.
func (c *core) later(f func()) { c.outcomes = append(c.outcomes, f) }

func (c *core) log(level port.Level, msg string, kv ...any) { c.ports.Logger.Log(level, msg, kv...) }

func (c *core) electionTimeout() time.Duration {
	return time.Duration(c.config.ElectionTicks) * c.config.TickInterval
}

// leads says whether this member leads, as raft said last.
func (c *core) leads() bool { return c.leader == c.config.ID }

// leadsFor says whether this member leads in that term as far as raft, which may have heard of another leader in this very turn, knows.
func (c *core) leadsFor(term uint64) bool {
	s := c.raft.BasicStatus()
	return s.RaftState == raft.StateLeader && s.GetTerm() == term
}

// appliedOwnTerm says whether an entry of the present term is applied. A leader of which that is true has applied all that former leaders had
// committed.
func (c *core) appliedOwnTerm() bool {
	_, term := c.machine.Applied()
	return term == c.term
}

// soleVoter says whether nobody but this member votes.
func (c *core) soleVoter() bool {
	cs := c.confState
	return len(cs.GetVoters()) == 1 && cs.GetVoters()[0] == uint64(c.config.ID) && len(cs.GetVotersOutgoing()) == 0
}

// alone says whether there is no other member, not even one that learns.
func (c *core) alone() bool { return c.soleVoter() && len(c.confState.GetLearners()) == 0 }

// fail stops the member for good: what its disk holds is no longer known.
func (c *core) fail(err error) {
	if c.failed != nil {
		return
	}
	what := "stopping the member: its disk failed; repair the disk and restart the member"
	if errors.Is(err, port.ErrNoSpace) {
		what = "stopping the member: its disk is full; free disk space and restart the member. " +
			"No acknowledged write is lost"
	}
	c.log(port.Error, what, "error", err)
	c.halt(err)
}

// halt is the end of a member that can't go on.
func (c *core) halt(err error) {
	c.failed = err
	c.halted()
	c.ports.Observer.Failed(err)
}
