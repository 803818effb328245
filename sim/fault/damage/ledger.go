// Package damage owns the irreversible faults of a simulated run: wipes, corruption, old copies
// and the removal of members.
//
// The Ledger records them, and chooses the Outcome that a run must show. Nothing is ever undone: a
// damaged member counts as lost until the product or the simulated operator has replaced it.
// Scenarios that stage their damage state their own outcome.
//
// The ledger learns from injected faults and observed messages, never from the product's own
// decisions about identity.
//
// Concurrency: none. A ledger runs on the goroutine of its cluster.
package damage

import (
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// bootstrapTerm is the term of a new cluster's first entries.
const bootstrapTerm = 1

// Ledger knows which members have all their data.
type Ledger struct {
	// Sparing starts as setup.Setup.Sparing. Each phase of a run may set its own.
	Sparing int

	checks *check.Checks
	rng    *prng.Source
	// exceeded is set once a fault has had another outcome than Recovers.
	exceeded bool
	forked   *fork // nil unless the log has forked
	// changedAt is the index of the latest change of the voters, and previous are those before it.
	changedAt uint64
	previous  []uint64
	// additions counts requests of unknown outcome for a voter that would count before it joins.
	additions int
}

// disk is the ledger's record of one member.
type disk struct {
	// corrupt is set once a fault may have changed the member's files.
	corrupt bool
	// erased is set once a corrupt member has started without any entry of a leader.
	erased bool
	// initialized is set once it has taken part in Raft on this disk, and joined once that was
	// after the bootstrap.
	initialized, joined bool
	// known is set after a wipe if the member must never run under its id again.
	known bool
	// removals counts requests for its removal that may still take effect.
	removals int
	// applied is the last entry that it has applied on this disk.
	applied uint64
	// unsafeCopy is nil unless the disk is such a copy.
	unsafeCopy *oldCopy
}

func diskOf(s *cluster.Replica) *disk { return cluster.Local[disk](s) }

// New returns the ledger of a cluster that has no members yet.
func New(c *check.Checks) *Ledger {
	l := &Ledger{checks: c, Sparing: c.Setup.Sparing, rng: c.World.Stream("sparing")}
	c.Excuses = l.excuses
	c.On.Started.Add(recordStart)
	c.On.Committed.Add(func(p *cluster.Process, e core.LogEntry) {
		applied(p.Replica, e.Index, e.Term > bootstrapTerm)
	})
	c.On.Installed.Add(func(p *cluster.Process, s core.IndexedHash) { applied(p.Replica, s.Index, true) })
	c.On.Sending.Add(func(m cluster.Message) bool {
		if s := m.From.Replica; !s.Began && wire.MessageKind(m.Payload) == "raft" {
			participated(s, m.From.Term > bootstrapTerm)
		}
		return false
	})
	c.On.Reconfigured.Add(func(_ *cluster.Process, change cluster.Change) {
		if change.Newest && !slices.Equal(change.Before.Voters, change.Now.Voters) {
			l.changedAt = change.Index
			l.previous = change.Before.Voters
		}
	})
	return l
}

func participated(s *cluster.Replica, afterBootstrap bool) {
	d := diskOf(s)
	d.initialized = true
	d.joined = d.joined || afterBootstrap
	if Wiped(s) && d.known {
		s.Cluster.Failf(invariantNoReturn,
			"%s has lost its disks, and takes part in Raft again under the same id", s.Name)
	}
}

func applied(s *cluster.Replica, index uint64, afterBootstrap bool) {
	participated(s, afterBootstrap)
	diskOf(s).applied = index
	if Wiped(s) {
		s.Cluster.Story.Say("%s has begun anew", s.Name)
		s.Cluster.Counts.WipedAdmitted++
		s.Reverted = nil
	}
	s.Began = s.Began || afterBootstrap
	if index >= s.Behind {
		s.Behind = 0
	}
	if index >= s.LacksUpTo {
		s.LacksUpTo = 0
	}
}

// HasDiskIDs reports whether the cluster was bootstrapped in format 13 or later, so that all the
// properties of node/members.md hold.
func (l *Ledger) HasDiskIDs() bool { return !l.checks.Setup.OldData }

// LastChange returns the index of the latest change of the voters, and the voters before it.
func (l *Ledger) LastChange() (index uint64, previous []uint64) { return l.changedAt, l.previous }

// Wiped reports whether a member has lost its disks, and has not rejoined.
func Wiped(s *cluster.Replica) bool { return s.Reverted != nil }

// Corrupt reports whether a fault may have changed a member's files.
func Corrupt(s *cluster.Replica) bool { return diskOf(s).corrupt }

// Damaged reports whether a member may lack data that it had.
func Damaged(s *cluster.Replica) bool { return Corrupt(s) || Wiped(s) || s.LacksUpTo > 0 }

// Intact reports whether a member has all its data, and needs no leader to admit it.
func Intact(s *cluster.Replica) bool { return !Damaged(s) && diskOf(s).joined && !s.Gone }

// RecordCorruption records that a fault changes a member's files.
func RecordCorruption(s *cluster.Replica) { diskOf(s).corrupt = true }

// RecordRepair records that the product has rewritten or deleted all damaged files of a member.
func RecordRepair(s *cluster.Replica) {
	diskOf(s).corrupt = false
	s.ValuesDamaged = false
}

// RecordWipe records that a stopped member has lost all its files, and reports whether its peers
// know it. restore is for the playground, where a person can put them back.
func (l *Ledger) RecordWipe(s *cluster.Replica, restore func()) (known bool) {
	c, d := l.checks, diskOf(s)
	before, began, restoreSentState := *d, s.Began, check.SaveSentState(s)
	s.Reverted = func() {
		restore()
		restoreSentState()
		s.Began = began
		*d = before
	}
	// Before format 13, peers only know a member that has a request in the log.
	known = d.known || s.Admitted || c.Newest[uint64(s.Peer.ID)] != 0 ||
		d.initialized && l.HasDiskIDs()
	*d = disk{known: known, removals: d.removals}
	check.ForgetSentState(s)
	s.Began = false
	s.LacksUpTo = c.Next
	c.Counts.Wiped++
	return known
}
