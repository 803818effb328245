package scenario

import (
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world/prng"
)

// After a quorum loss the operator follows docs/offline.md. The source of the new cluster
// may diverge from the committed log, so it runs as a history of its own. Its leader must have
// every acknowledged write, unless the source's disk lacks committed entries.

const (
	invariantForcedStart = "a forced start keeps all that the survivor had"
	invariantGoesOn      = "a cluster goes on from what is left"
	invariantSalvage     = "what is intact of a damaged log is a state that there was"
)

var (
	markQuorumLost = mark.New("random damage costs the quorum, and a survivor goes on alone")
	markLossyForce = mark.Rare("a forced start loses committed entries")
	markSalvaged   = mark.Rare("random damage hits all members, and one is salvaged")
)

// followRunbook stops all members. It recovers from the most recent undamaged one, or else salvages
// a damaged one. If no data is left, there is nothing to check.
func followRunbook(r *Run) {
	r.destroyed = true
	if r.Failure != nil {
		return
	}
	r.Story.Highlight("quorum loss: the operator stops all members")
	r.Clients.Quiet = true
	withData := slices.DeleteFunc(slices.Clone(r.Replicas), func(s *cluster.Replica) bool {
		return s.Gone || s.Removed || !s.Began
	})
	for _, s := range r.Replicas {
		s.Retire()
	}
	next := r.NewRival()
	defer next.Close()
	if survivor, end := mostRecent(r, withData); survivor != nil {
		markQuorumLost.Hit()
		goOnFrom(r, next.Adopt(survivor), end, damage.Corrupt(survivor), r.World.Stream("runbook"))
	} else if source, intact := mostIntact(r, withData); source != nil {
		markSalvaged.Hit()
		salvageFrom(r, next.Adopt(source), intact)
	}
	for _, s := range next.Replicas {
		s.Retire()
	}
	r.sleep(time.Second) // until the watchers have noticed
}

// mostRecent returns the undamaged member whose log would win an election, or nil.
func mostRecent(r *Run, members []*cluster.Replica) (best *cluster.Replica, end wal.LogEnd) {
	for _, s := range members {
		if fault.HasDamagedFiles(s) {
			continue
		}
		log, err := wal.Verify(s.Host.Disk("wal"))
		if err != nil {
			r.Failf(invariantForcedStart, "the WAL of %s does not verify: %v", s.Name, err)
		} else if best == nil || log.End().After(end) {
			best, end = s, log.End()
		}
	}
	return best, end
}

// goOnFrom starts a survivor alone, with --force-new-cluster or after `detcdutl recover`. Its log
// ends at end. Only the latter accepts a copy that may be marked as stale.
func goOnFrom(r *Run, s *cluster.Replica, end wal.LogEnd, mayBeStale bool, rng *prng.Source) {
	next := s.Cluster
	committed := r.Checks.CommittedEnd()
	onFork := r.Clients.Damage.Forked() && end.Term > committed.Term
	if committed.After(end) || onFork {
		markLossyForce.Hit()
		r.Checks.AllowLoss(next, skips.RequestedLoss)
	}
	var term uint64
	next.On.Committed.Add(func(_ *cluster.Process, e core.LogEntry) { term = e.Term })
	next.On.Applied.Add(func(_ *cluster.Process, state core.IndexedHash) {
		hash, known := r.Checks.States.At(state.Index)
		common := known && state.Index <= end.Index && term == r.Checks.CommittedTerm(state.Index)
		if common && hash != state.Hash || state.Index == end.Index && term != end.Term {
			r.Failf(invariantForcedStart, "%s has another state after entry %d", s.Name, state.Index)
		}
	})
	// A flag that is set already has been consumed.
	force := rng.Permille(600) && !mayBeStale && !s.Flags.ForceNewCluster
	s.Flags.ForceNewCluster = force
	if !force {
		next.Setup.Node.ClusterID = rng.Uint64() | 1
		err := fault.Offline(s, func() error {
			_, err := recoverDir(r, s, next.Setup.Node.ClusterID, nil)
			return err
		})
		if err != nil {
			r.Failf(invariantGoesOn, "%s: %v", s.Name, err)
		}
	}
	awaitSoleLeader(r, s, end.Index, force && skipsWhenForced(s) || !force && !keepsRevisions(r))
}

// awaitSoleLeader starts the only member of a new history, which must lead, and apply more than the
// entry at index. With gap, it must not reuse a revision of the old history.
func awaitSoleLeader(r *Run, s *cluster.Replica, index uint64, gap bool) {
	s.Cluster.Setup.Publishing = true // as in production, where that entry brings the gap
	s.Start(true)
	leads := r.await("the recovered member to lead", func() bool {
		return s.Cluster.Leader() != nil && s.Process.Published > 0 &&
			s.Process.Member.Status().Applied > index
	})
	if !leads || !gap {
		return
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	if lost := r.Checks.CommittedLog().Revision(); v.Revision() <= lost {
		r.Failf(check.InvariantNoReuse, "%s is recovered, and leads at revision %d, although the "+
			"old history had reached %d", s.Name, v.Revision(), lost)
	}
}

// mostIntact returns the damaged member with the most intact entries, or nil. The intact part of
// each must be a state that the cluster had.
func mostIntact(r *Run, all []*cluster.Replica) (best *cluster.Replica, of offline.DataSummary) {
	for _, s := range all {
		disks := node.Ports{WALDisk: s.Host.Disk("wal"), SnapshotDisk: s.Host.Disk("snap")}
		part, err := offline.ReadIntact(core.Config{}, disks)
		if err != nil {
			if !errors.Is(err, offline.ErrNothingLeft) && !errors.Is(err, wal.ErrIdentity) {
				r.Failf(invariantSalvage, "%s: %v", s.Name, err)
			}
			continue
		}
		hash, known := r.Checks.States.At(part.Index)
		if part.Index == part.Committed && known && hash != part.StateHash() {
			r.Failf(invariantSalvage, "the state of %s after entry %d differs from the cluster's",
				s.Name, part.Index)
		}
		usable := !part.Loss.Any() && part.Member == s.Peer.ID
		if usable && (best == nil || part.Index > of.Index) {
			best, of = s, part.DataSummary
		}
		part.Close()
	}
	return best, of
}

// salvageFrom restores the intact revisions of a damaged member, and starts it alone.
func salvageFrom(r *Run, s *cluster.Replica, intact offline.DataSummary) {
	r.Story.Highlight("%s is salvaged up to revision %d", s.Name, intact.Revision)
	if intact.Committed < r.Checks.CommittedEnd().Index {
		r.Checks.AllowLoss(s.Cluster, skips.RequestedLoss)
	}
	s.Flags.ForceNewCluster = false
	to := filepath.FromSlash("/salvaged")
	err := fault.RestoreToRevision(s, s.Flags.DataDir, s.Flags.WALDir, to, intact.Revision)
	if err != nil {
		r.Failf(invariantGoesOn, "%s: %v", s.Name, err)
	}
	awaitSoleLeader(r, s, 0, false)
	if r.Failure != nil {
		return
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	if v.Revision() < intact.Revision {
		r.Failf(invariantSalvage, "%s goes on from revision %d, but had all up to %d", s.Name,
			v.Revision(), intact.Revision)
	}
}

// recoverDir runs `detcdutl recover` on a member's directory. id is that of the new cluster, and
// others are the logs to compare with.
func recoverDir(r *Run, s *cluster.Replica, id uint64, others []string) (index uint64, err error) {
	dir, err := s.OpenDir(false)
	if err != nil {
		return 0, err
	}
	if identity, _, _ := boot.ReadIdentity(s.Host.Tree(), s.Flags.DataDir); identity.Cluster == id {
		others = nil // it had finished before the power loss
	}
	opts := boot.Recovery{Cluster: id, Others: others, WALDir: s.Flags.WALDir, Logger: s.Logger(),
		Resources: offline.Resources{Observer: s.Observer()}}
	opts.KeepRevisions = keepsRevisions(r)
	opts.Resources.SegmentBytes = r.Setup.Node.SegmentBytes
	result, err := boot.Recover(s.Host.Tree(), dir, opts)
	if err != nil {
		return 0, err
	}
	r.Story.Say("%s bootstraps cluster %x, with the entries up to %d", s.Name, id, result.Index)
	return result.Index, nil
}
