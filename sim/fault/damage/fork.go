package damage

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
)

// In two cases of docs/limitations.md, members cannot know that they have lost data: all initial
// members start empty, or no voter with the writes responds to an old copy. They then fork the Raft
// log. The ledger excuses the first step of such a fork, and stops all members for the operator.

const invariantNoReturn = "no member comes back without its data"

// reconnectWithin is how long a dial may hang after a fault of its link has ended.
const reconnectWithin = 3 * time.Second

// forkInvariants are those that the first step of a fork violates.
var forkInvariants = []string{invariantNoReturn, "a leader has all that was committed",
	"one leader a term", "what is committed is the same everywhere", "durability"}

// oldCopy describes a copy that some other members have not outgrown.
type oldCopy struct {
	// last is the index of its last entry.
	last uint64
	// informed are the members that had reached the last term that it forgets.
	informed []*cluster.Replica
	// startedAt is when a member first started on it, or 0.
	startedAt time.Duration
}

// fork is the event in which the log has forked, and its documented cause.
type fork struct {
	event uint64
	cause skips.Exemption
	// stopped is set once that event is over, and all members are down.
	stopped bool
}

// startTime is when a process started.
type startTime time.Duration

// RecordUnsafeCopy records that a member is about to get back an old copy which is not Outgrown.
func (l *Ledger) RecordUnsafeCopy(s *cluster.Replica, old *wal.Summary) {
	termOf := func(s *cluster.Replica) uint64 {
		if log, err := wal.Verify(s.Host.Disk("wal").Durable()); err == nil {
			return log.Term
		}
		return 0
	}
	forgotten := termOf(s)
	lags := func(o *cluster.Replica) bool { return termOf(o) < forgotten }
	l.exceeded = true
	diskOf(s).unsafeCopy = &oldCopy{last: old.End().Index,
		informed: slices.DeleteFunc(l.checks.Voters(), lags)}
}

// Forked reports whether the log has forked. All members are then down.
func (l *Ledger) Forked() bool { return l.forked != nil }

func recordStart(p *cluster.Process) {
	now := p.Replica.Cluster.World.Now()
	*cluster.Local[startTime](p) = startTime(now)
	if c := diskOf(p.Replica).unsafeCopy; c != nil && c.startedAt == 0 {
		c.startedAt = now
	}
	if d := diskOf(p.Replica); d.corrupt && !d.erased {
		log, err := wal.Verify(p.Replica.Host.Disk("wal").Durable())
		d.erased = errors.Is(err, port.ErrNotExist) || err == nil && log.End().Term <= bootstrapTerm
	}
}

func erased(s *cluster.Replica) bool { return diskOf(s).erased }

// onUnsafeCopy reports whether a member still lacks what an unsafe copy has made it forget.
func onUnsafeCopy(s *cluster.Replica) bool {
	return diskOf(s).unsafeCopy != nil && !s.Gone && (s.Behind > 0 || s.LacksUpTo > 0)
}

func (l *Ledger) mayBootstrap(lostAll func(*cluster.Replica) bool) bool {
	return slices.ContainsFunc(l.checks.Replicas, func(s *cluster.Replica) bool {
		return Wiped(s) && !s.Gone && l.couldBootstrap(s, lostAll)
	})
}

// excuses reports whether a failure is the first step of a documented fork.
func (l *Ledger) excuses(f *cluster.Failure) bool {
	c := l.checks
	switch {
	case l.forked != nil:
		return !l.forked.stopped && l.forked.event == c.World.Count() // the member finishes its turn
	case !l.exceeded || !slices.Contains(forkInvariants, f.Invariant):
		return false
	case l.mayBootstrap(erased):
		l.forked = &fork{event: c.World.Count(), cause: skips.AllDisksLost}
	case f.Invariant != invariantNoReturn && slices.ContainsFunc(c.Replicas, l.unopposed):
		l.forked = &fork{event: c.World.Count(), cause: skips.UnopposedCopy}
	default:
		return false
	}
	l.forked.cause.If(&c.Counts, true)
	c.Story.Highlight("the log forks (%s), and all members are stopped", l.forked.cause.Name)
	c.Story.Say("the fork: %s", f.Message)
	c.On.Stepped.Add(func() {
		if !l.forked.stopped {
			for _, s := range c.Replicas {
				s.Absent = true
				s.Crash(false)
			}
			l.forked.stopped = true
		}
	})
	return true
}

// unopposed reports whether a member has run on an unsafe copy, and its census need not have found
// a voter with the committed entries and the forgotten term. That follows from the faults, never
// from the messages.
func (l *Ledger) unopposed(s *cluster.Replica) bool {
	c, old := l.checks, diskOf(s).unsafeCopy
	if !onUnsafeCopy(s) || old.startedAt == 0 {
		return false
	}
	// A census needs format 15, and asks only the voters that the copy lists.
	if c.Setup.Node.DisablePreVote || c.Older != 0 || old.last <= l.changedAt {
		return true
	}
	effects := slices.DeleteFunc(c.Effects.ActiveWithin(old.startedAt+1, c.World.Now()), l.harmless)
	// The copy and one voter are a quorum of three. Among more, that voter needs other links too.
	needsOthers := len(c.Voters()) > 3
	disturbed := func(o *cluster.Replica) bool {
		return slices.ContainsFunc(effects, func(e effect.Span) bool {
			atCopy := e.Host == s.Host || e.Peer == s.Host
			atVoter := e.Host == o.Host || e.Peer == o.Host
			return (atCopy || atVoter) && (e.Peer == nil || needsOthers) || atCopy && atVoter
		})
	}
	earlier := c.Effects.ActiveWithin(old.startedAt-reconnectWithin, old.startedAt)
	responds := func(o *cluster.Replica) bool {
		reconnects := slices.ContainsFunc(earlier, func(e effect.Span) bool {
			return e.Host == o.Host && e.Peer == s.Host || e.Host == s.Host && e.Peer == o.Host
		})
		if !Intact(o) || o.Process == nil || o.Stopping || disturbed(o) || reconnects ||
			time.Duration(*cluster.Local[startTime](o.Process)) > old.startedAt {
			return false
		}
		log, err := wal.Verify(o.Host.Disk("wal").Durable())
		return err == nil && !c.CommittedEnd().After(log.End())
	}
	return !slices.ContainsFunc(old.informed, responds)
}

// harmless reports whether an effect is too weak to delay a census or an election.
func (l *Ledger) harmless(e effect.Span) bool {
	switch e.Kind {
	case effect.SlowDisk, effect.SlowLane:
		return e.Value.(int) <= 200
	case effect.SlowLink:
		return e.Value.(time.Duration) <= l.checks.Setup.ElectionTimeout()/20
	}
	return false
}
