package offline

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/entrytimes"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
)

// This file rebuilds an earlier state from one member's disks: it loads an older snapshot, and
// replays the WAL up to the target. core.Config.RetainLog limits how far back that works.

// RecoveryTarget is a point in time, given by the field that is not zero.
type RecoveryTarget struct {
	Revision int64
	Time     time.Time // to the second
	Index    uint64    // of the log's last entry
}

func (m RecoveryTarget) String() string {
	switch {
	case m.Revision != 0:
		return fmt.Sprintf("revision %d", m.Revision)
	case !m.Time.IsZero():
		return m.Time.Format(time.RFC3339)
	}
	return fmt.Sprintf("entry %d", m.Index)
}

// ErrTargetNotCovered is returned if a member's data does not cover the recovery target.
var ErrTargetNotCovered = errors.New("node: this member's data does not cover that point in time")

// errTargetReached stops a replay at the recovery target.
var errTargetReached = errors.New("recovery target reached")

// StateAt rebuilds the state at an earlier point in time, without modifying the disks. If the
// member is running, StateAt may fail because files are removed, and succeed on a retry. It uses
// the disks and Scratch of ports, and KnownFormat and Limits of config.
func StateAt(
	config core.Config, ports node.Ports, target RecoveryTarget,
) (*statemachine.Machine, error) {
	re, err := newReplayer(config, ports)
	if err != nil {
		return nil, err
	}
	r, err := re.replayTo(target)
	if err != nil {
		return nil, err
	}
	return r.machine, nil
}

// replayTo implements StateAt. The result has lost values only if no snapshot yields a complete
// state.
func (re *replayer) replayTo(target RecoveryTarget) (*replay, error) {
	snapshots, err := snapshot.List(re.ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	if !target.Time.IsZero() {
		target.Index, err = re.indexAtTime(target.Time, snapshots)
		if err != nil {
			return nil, re.withTimelineHint(err, target.Index)
		}
	}
	// Try the newest snapshot before the target first. If it or the WAL after it is damaged, an
	// older one may work.
	var errs []error
	var lossy *snapshot.Info   // newest snapshot that reaches the target with lost values
	var loss statemachine.Loss // of the last replay that reached the target
	for _, start := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		if re.likelyReferencesLoss(start, loss) {
			continue
		}
		r, err := replayFromSnapshotTo(re, start, newestSnapshotEnd(snapshots), target)
		if r != nil {
			if loss, err = r.findLostValues(); err == nil && !loss.Any() {
				return r, nil
			}
			r.close() // two states may not fit in memory
			if err == nil && lossy == nil {
				lossy = &start
			}
		}
		if err != nil && !slices.ContainsFunc(errs, func(e error) bool { return e.Error() == err.Error() }) {
			errs = append(errs, err)
		}
		if errors.Is(err, errPastEndOfWAL) || errors.Is(err, wal.ErrIdentity) {
			break // older snapshots would fail too
		}
	}
	if lossy != nil {
		return replayFromSnapshotTo(re, *lossy, newestSnapshotEnd(snapshots), target)
	}
	// The last attempt starts at the beginning of the WAL. That it is gone matters only if there is
	// no other error.
	if last := len(errs) - 1; last >= 0 && errors.Is(errs[last], wal.ErrGone) {
		if errs = errs[:last]; last == 0 {
			errs = []error{errors.New("the retained history begins later")}
		}
	}
	return nil, fmt.Errorf("%w: %v: %w", ErrTargetNotCovered, target, errors.Join(errs...))
}

// Reasons why the WAL cannot show whether entries precede a time.
var (
	errReplacedBySnapshot = errors.New("a snapshot from another member replaced them")
	errNoTimestamps       = errors.New("some use a format version without timestamps")
)

// withTimelineHint adds to errNoTimestamps the revision that this member had at the time. Other
// members' data may be no more precise, and the operator may know that this member was up to date.
func (re *replayer) withTimelineHint(err error, index uint64) error {
	if !errors.Is(err, errNoTimestamps) {
		return err
	}
	r, replayErr := re.replayTo(RecoveryTarget{Index: index})
	if replayErr != nil {
		return err
	}
	defer r.close()
	return fmt.Errorf("%w. If this member was up to date, and ran with --retain-log, "+
		"it had revision %d then", err, r.machine.Revision())
}

// indexAtTime returns the last entry as of t: the last one that this member had applied by then, or
// a later one that was proposed before t. The timeline alone is not enough, as the member may have
// lagged, been stopped, or recorded none. So the next write must have a later timestamp. With
// errNoTimestamps, it returns the last index that is certain.
func (re *replayer) indexAtTime(t time.Time, snapshots []snapshot.Info) (uint64, error) {
	marks, err := entrytimes.Read(re.ports.SnapshotDisk)
	if err != nil {
		return 0, err
	}
	if len(marks) == 0 {
		return 0, fmt.Errorf("%w: it has no timestamps, because the member ran without "+
			"--retain-log: specify a revision", ErrTargetNotCovered)
	}
	checkpoint, ok := entrytimes.At(marks, t)
	if !ok {
		return 0, fmt.Errorf("%w: %s is before %s, the earliest retained time", ErrTargetNotCovered, t.Format(time.RFC3339), marks[0].At.Format(time.RFC3339))
	}
	index, last := checkpoint.Index, checkpoint.Index
	newest := newestSnapshotEnd(snapshots)
	var uncertainty error // why entries after index may also precede t
	err = wal.ReplayAfter(re.ports.WALDisk, checkpoint.Index, newest, func(e *raftpb.Entry) error {
		if e.GetIndex() != last+1 {
			uncertainty = cmp.Or(uncertainty, errReplacedBySnapshot)
		}
		last = e.GetIndex()
		batch, err := decodeEntry(e, re.config.KnownFormat)
		switch {
		case err != nil:
			return err
		case batch == nil || len(batch.Requests) == 0:
		case batch.UnixMs == 0: // also in a newer cluster, if the proposer lags
			uncertainty = cmp.Or(uncertainty, errNoTimestamps)
		case batch.UnixMs < t.UnixMilli():
			index, uncertainty = last, nil
		default:
			return errTargetReached
		}
		return nil
	})
	switch n := len(snapshots); {
	case errors.Is(err, errTargetReached):
		err = nil
	case err != nil:
	case n > 0 && snapshots[n-1].Index > last:
		err = errReplacedBySnapshot
	case marks[len(marks)-1].Index > last:
		err = fmt.Errorf("the WAL ends with entry %d, but the member has applied later entries", last)
	}
	if err = cmp.Or(uncertainty, err); err != nil {
		err = fmt.Errorf("%w: %s: cannot determine whether the entries after %d are later than "+
			"that: %w. Use another member's data, or specify a revision",
			ErrTargetNotCovered, t.Format(time.RFC3339), index, err)
	}
	return index, err
}

// newestSnapshotEnd returns the last entry of the newest snapshot, or zero. Even the name of a
// damaged one shows whether the WAL's tail was superseded, wherever a replay begins.
func newestSnapshotEnd(snapshots []snapshot.Info) wal.LogEnd {
	if len(snapshots) == 0 {
		return wal.LogEnd{}
	}
	last := snapshots[len(snapshots)-1]
	return wal.LogEnd{Index: last.Index, Term: last.Term}
}

// errPastEndOfWAL means that the recovery target is after the last entry.
var errPastEndOfWAL = errors.New("the WAL ends")

// replayFromSnapshotTo replays up to the target from a snapshot, or from the start of the WAL if
// start is zero. It returns nil if the snapshot is after the target.
func replayFromSnapshotTo(re *replayer, start snapshot.Info, newest wal.LogEnd, target RecoveryTarget) (r *replay, err error) {
	until := int64(math.MaxInt64)
	if target.Revision != 0 {
		until = target.Revision
	}
	if start.Index > 0 {
		if later, err := isAfterTarget(re, start, target); later || err != nil {
			return nil, err
		}
		_, err = re.snapshotIdentity(start)
	}
	if err == nil {
		r, err = re.replayFrom(start)
	}
	if err != nil {
		return nil, fmt.Errorf("load the snapshot of entry %d: %w", start.Index, re.config.ExplainOutdated(err))
	}
	machine := r.machine
	reached := func() bool {
		index, term := machine.Applied()
		bootstrapped := term > 1 // the bootstrap entries, in term 1, define the membership
		return target.Revision != 0 && machine.Revision() == target.Revision && bootstrapped || target.Index != 0 && index == target.Index
	}
	if reached() {
		return r, nil
	}
	err = wal.ReplayAfter(re.ports.WALDisk, start.Index, newest, func(e *raftpb.Entry) error {
		if last, _ := machine.Applied(); e.GetIndex() != last+1 {
			return fmt.Errorf("entries %d to %d are missing, because a snapshot from another "+
				"member replaced them: another member's data may have them", last+1, e.GetIndex()-1)
		}
		if err := r.apply(e, until); err != nil {
			return err
		}
		if reached() {
			return errTargetReached
		}
		return checkNotSkipped(machine, target)
	})
	if errors.Is(err, errTargetReached) {
		return r, nil
	}
	r.close()
	if err == nil {
		index, _ := machine.Applied()
		err = fmt.Errorf("%w with revision %d, entry %d", errPastEndOfWAL, machine.Revision(), index)
	}
	return nil, err
}

// snapshotIdentity returns the owner of a snapshot. It returns wal.ErrIdentity if the WAL has
// another owner.
func (re *replayer) snapshotIdentity(info snapshot.Info) (wal.Identity, error) {
	r, err := snapshot.Open(re.ports.SnapshotDisk, info.Index, info.Term)
	if err != nil {
		return wal.Identity{}, err
	}
	id := r.Identity()
	if err := r.Close(); err != nil {
		return id, err
	}
	// Other WAL errors surface during the replay.
	if walOwner, _, _, err := wal.ReadIdentity(re.ports.WALDisk); err == nil && walOwner != id {
		return id, fmt.Errorf("%w: the WAL belongs to cluster %x member %x, but %s to cluster %x "+
			"member %x: specify the directories of the same member",
			wal.ErrIdentity, walOwner.Cluster, walOwner.Member, info.Name, id.Cluster, id.Member)
	}
	return id, nil
}

// likelyReferencesLoss reports whether a snapshot is at or after the oldest lost value's revision,
// and so probably references that value. Such snapshots are skipped, because trying hundreds would
// be slow.
func (re *replayer) likelyReferencesLoss(info snapshot.Info, loss statemachine.Loss) bool {
	if !loss.Any() || info.Index == 0 {
		return false
	}
	later, _ := isAfterTarget(re, info, RecoveryTarget{Revision: loss.Values[0].Revision.Main - 1})
	return later
}

// isAfterTarget reports whether a snapshot is later than the recovery target.
func isAfterTarget(re *replayer, start snapshot.Info, target RecoveryTarget) (bool, error) {
	if target.Revision == 0 {
		return start.Index > target.Index, nil
	}
	r, err := snapshot.Open(re.ports.SnapshotDisk, start.Index, start.Term)
	if err != nil {
		return false, err
	}
	revision, err := statemachine.SnapshotRevision(r, re.config.KnownFormat)
	return revision > target.Revision, errors.Join(err, r.Close())
}

// RecoverAsNewAt is RecoverAsNew for an earlier state; see StateAt. The member may be running. The
// member and cluster ids are read from the WAL, not from config.
func RecoverAsNewAt(config core.Config, ports node.Ports, target RecoveryTarget, opts NewClusterOptions, to node.Ports) (remains DataSummary, err error) {
	id, incarnation, term, err := wal.ReadIdentity(ports.WALDisk)
	if err != nil {
		return remains, err
	}
	config.ID = port.MemberID(id.Member)
	config.ClusterID = id.Cluster
	if config, err = config.WithDefaults(); err != nil {
		return remains, err
	}
	r, err := (&replayer{config: config, ports: ports}).replayTo(target)
	if err != nil {
		return remains, err
	}
	defer r.close()
	remains = DataSummary{Revision: r.machine.Revision(), Members: r.machine.Members()}
	remains.Index, remains.Term = r.machine.Applied()
	remains.Committed = remains.Index
	err = remains.writeNewCluster(config, r, max(term, remains.Term), incarnation+1, opts, to)
	return remains, err
}
