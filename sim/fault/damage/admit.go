package damage

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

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

// MayDamage reports whether the cluster must survive the loss of any of a member's data.
func (l *Ledger) MayDamage(s *cluster.Replica) bool {
	return l.admit(!s.Removed && l.survives(s))
}

// MayWipe is MayDamage for a fault after which the member starts on an empty disk.
func (l *Ledger) MayWipe(s *cluster.Replica) bool {
	return !Wiped(s) && s.Starts > 0 && l.MayDamage(s) && l.admit(!l.couldBootstrap(s))
}

func (l *Ledger) admit(survivable bool) bool {
	return !skips.Unsurvivable.If(&l.checks.Counts, !survivable)
}

// couldBootstrap reports whether a member's flags could begin a second history after a wipe. That
// takes all initial members, which may be a minority of a cluster that has grown.
func (l *Ledger) couldBootstrap(s *cluster.Replica) bool {
	if s.Joins != nil {
		return !s.Flags.JoinExisting
	}
	candidates := 0
	for _, o := range l.checks.Replicas {
		empty := o == s || !diskOf(o).joined || Corrupt(o)
		if o.Joins == nil && !o.Gone && empty && !(o.Flags.JoinExisting && l.HasDiskIDs()) {
			candidates++
		}
	}
	return candidates == l.checks.Setup.Members
}

// BeginChange reports whether the cluster must survive a membership request. If so, the caller
// calls end once it knows the outcome. Until then, the request may take effect at any time.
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
	if !l.admit(l.survives(nil)) {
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

// MayRevert reports whether a stopped member may get back an old copy of its disks. has and old
// describe the two WALs. A copy cannot always be detected (node/members.md), so all other members
// must have outgrown the votes and acknowledgements that it forgets.
func (l *Ledger) MayRevert(s *cluster.Replica, has, old *wal.Summary) bool {
	c := l.checks
	safe := old.End().Index > l.changedAt && c.CommittedTerm(old.End().Index) == old.End().Term
	for _, o := range c.Replicas {
		if o != s && !o.Gone && o.Starts > 0 && safe {
			log, err := wal.Verify(o.Host.Disk("wal").Durable())
			safe = err == nil && !Damaged(o) && !has.End().After(log.End()) &&
				log.End().Term >= has.Term
		}
	}
	return !skips.UnsafeOldCopy.If(&c.Counts, !safe) && l.MayDamage(s)
}
