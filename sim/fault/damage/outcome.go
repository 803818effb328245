package damage

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// Outcome is what a run must show after some damage.
type Outcome int

const (
	// Recovers requires the cluster to serve again with every acknowledged write, by itself or
	// after "Replace a member" in docs/disaster-recovery.md.
	Recovers Outcome = iota
	// MayStop lets the cluster stop serving, but give no wrong result. A disaster runbook must then
	// restore it, and lose only the entries that its source lacks.
	MayStop
	// MayFork is MayStop, but the cluster may also elect a leader without acknowledged writes, in
	// the cases of fork.go.
	MayFork
)

// Expected returns the outcome of all damage so far. Repairs can improve it.
func (l *Ledger) Expected() Outcome {
	switch {
	case l.exceeded && (l.mayBootstrap(Corrupt) ||
		slices.ContainsFunc(l.checks.Replicas, onUnsafeCopy)):
		return MayFork
	case l.forked != nil || !l.HasQuorum():
		return MayStop
	}
	return Recovers
}

// HasQuorum reports whether the intact members must be able to replace the others.
func (l *Ledger) HasQuorum() bool { return !l.exceeded || l.survives(nil) }

// Draw decides whether a fault with this outcome occurs. A cluster that is lost tests little, so
// the outcomes other than Recovers have a lower weight: see setup.Setup.Sparing.
func (l *Ledger) Draw(o Outcome) bool {
	if o == Recovers {
		return true
	}
	spared := skips.Unsurvivable.If(&l.checks.Counts, l.rng.Permille(l.Sparing))
	l.exceeded = l.exceeded || !spared
	return !spared
}

// survives reports whether an intact quorum is left if victim, which may be nil, loses its data.
// That must hold whichever of the pending membership changes take effect.
func (l *Ledger) survives(victim *cluster.Replica) bool {
	damaged := false
	intact, lost := 0, l.additions
	// Until enough voters know of the latest change, elections need a quorum of the previous ones.
	informed, intactBefore := 0, 0
	for _, s := range l.checks.Replicas {
		d := diskOf(s)
		hit := s == victim || Damaged(s)
		damaged = damaged || hit && !s.Gone
		if !hit && Intact(s) && slices.Contains(l.previous, uint64(s.Peer.ID)) {
			intactBefore++
		}
		switch {
		case s.Removed:
		case hit:
			lost++ // a learner too, as it may be promoted before it notices
		case s.Learner || s.Pending:
		case !Intact(s):
			lost++
		case d.removals == 0:
			intact++
			// The entry after a change is written with a commit index that covers the change.
			if d.applied > l.changedAt+1 {
				informed++
			}
		}
	}
	return !damaged || intact > lost && (informed > lost || intactBefore > len(l.previous)/2)
}

// IfDamaged returns the outcome of the loss of any of a member's data.
func (l *Ledger) IfDamaged(s *cluster.Replica) Outcome {
	if l.survives(s) {
		return Recovers
	}
	return MayStop
}

// IfWiped is IfDamaged for a fault after which the member starts on an empty disk.
func (l *Ledger) IfWiped(s *cluster.Replica) Outcome {
	if l.couldBootstrap(s, Corrupt) { // it may lose all its files
		return MayFork
	}
	return l.IfDamaged(s)
}

// couldBootstrap reports whether a member's flags could begin a second history after a wipe. That
// takes all initial members, which may be a minority of a cluster that has grown. lostAll
// reports whether a member that has joined counts as empty.
func (l *Ledger) couldBootstrap(s *cluster.Replica, lostAll func(*cluster.Replica) bool) bool {
	if s.Joins != nil {
		return false // it gets --initial-cluster-state=existing with its new disk
	}
	candidates := 0
	for _, o := range l.checks.Replicas {
		empty := o == s || !diskOf(o).joined || lostAll(o)
		if o.Joins == nil && !o.Gone && empty && !(o.Flags.JoinExisting && l.HasDiskIDs()) {
			candidates++
		}
	}
	return candidates == l.checks.Setup.Members
}

// BeginChange is Draw for a membership request. If that is to be sent, the caller calls end once it
// knows the result. Until then, the request may take effect at any time.
func (l *Ledger) BeginChange(request proto.Message) (end func(), ok bool) {
	var pending *int
	switch r := request.(type) {
	case *pb.MemberRemoveRequest:
		for _, s := range l.checks.Replicas {
			if uint64(s.Peer.ID) == r.ID {
				pending = &diskOf(s).removals
			}
		}
	case *pb.MemberAddRequest:
		if !r.IsLearner && !l.HasDiskIDs() {
			pending = &l.additions
		}
	}
	if pending == nil {
		return func() {}, true
	}
	*pending++
	if !l.Draw(l.IfDamaged(nil)) {
		*pending--
		return nil, false
	}
	return func() { *pending = max(0, *pending-1) }, true
}

// EndChanges records that no membership request is in flight any more.
func (l *Ledger) EndChanges() {
	l.additions = 0
	for _, s := range l.checks.Replicas {
		diskOf(s).removals = 0
	}
}

// Outgrown reports whether all other members have outgrown the votes and acknowledgements that a
// stopped member forgets if it gets back an old copy of its disks. has and old describe the two
// WALs. Such a copy does no harm even if nothing detects it (node/members.md).
func (l *Ledger) Outgrown(s *cluster.Replica, has, old *wal.Summary) bool {
	c := l.checks
	safe := old.End().Index > l.changedAt && c.CommittedTerm(old.End().Index) == old.End().Term
	for _, o := range c.Replicas {
		if o != s && !o.Gone && o.Starts > 0 && safe {
			log, err := wal.Verify(o.Host.Disk("wal").Durable())
			safe = err == nil && !Damaged(o) && !has.End().After(log.End()) &&
				log.End().Term >= has.Term
		}
	}
	return safe
}
