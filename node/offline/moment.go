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
	"github.com/detcd/detcd/node/internal/recovery"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/timeline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// This file winds a state back: it makes what a cluster held at an earlier point in time, from the disks of one member. It loads a snapshot from before that point, and
// applies the log after it. node.Config.RetainLog says how far back that goes.

// Moment is a point in time: a Revision, a Time or a log Index.
type Moment = recovery.Moment

// ErrNoMoment is returned where a member's disks do not lead back, or not on, to the point in time.
var ErrNoMoment = recovery.ErrNoMoment

// errTargetReached ends a replay that has come to the point in time.
var errTargetReached = errors.New("there")

// StateAt makes the state of an earlier point in time. It changes nothing on the disks, and they may be in use: then it can fail, as files go, and succeed when it is tried again.
// Of ports it uses the disks and the scratch, and of config the format version that is known and the limits.
func StateAt(config node.Config, ports node.Ports, at Moment) (*statemachine.Machine, error) {
	c, err := newReplayer(config, ports)
	if err != nil {
		return nil, err
	}
	r, err := c.replayTo(at)
	if err != nil {
		return nil, err
	}
	return r.machine, nil
}

// replayTo is StateAt. The state has lost values only if no snapshot leads to one that has all.
func (c *replayer) replayTo(at Moment) (*replay, error) {
	snapshots, err := snapshot.List(c.ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	if !at.Time.IsZero() {
		if at.Index, err = c.indexAtTime(at.Time, snapshots); err != nil {
			return nil, c.withTimelineHint(err, at.Index)
		}
	}
	// The newest snapshot that is not of a later time is the nearest. If that one is damaged, or the log after it, an older one may do.
	var errs []error
	var lossy *snapshot.Info   // the newest that leads there, with lost values
	var loss statemachine.Loss // of the last one that did
	for _, start := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		if c.likelyReferencesLoss(start, loss) {
			continue
		}
		r, err := replayFromSnapshotTo(c, start, newestSnapshotEnd(snapshots), at)
		if r != nil {
			if loss, err = r.findLostValues(); err == nil && !loss.Any() {
				return r, nil
			}
			if r.close(); err == nil && lossy == nil { // there may be no memory for two states
				lossy = &start
			}
		}
		if err != nil && !slices.ContainsFunc(errs, func(e error) bool { return e.Error() == err.Error() }) {
			errs = append(errs, err)
		}
		if errors.Is(err, errPastEndOfWAL) || errors.Is(err, wal.ErrIdentity) {
			break // so it is with any older snapshot, too
		}
	}
	if lossy != nil {
		return replayFromSnapshotTo(c, *lossy, newestSnapshotEnd(snapshots), at)
	}
	if last := len(errs) - 1; last >= 0 && errors.Is(errs[last], wal.ErrGone) { // the log's beginning, which comes last
		if errs = errs[:last]; last == 0 {
			errs = []error{errors.New("the retained history begins later")}
		}
	}
	return nil, fmt.Errorf("%w: %v: %w", ErrNoMoment, at, errors.Join(errs...))
}

// Why a log does not tell whether entries are of a time.
var (
	errReplacedBySnapshot = errors.New("a snapshot from another member replaced them")
	errNoTimestamps       = errors.New("some use a format version without timestamps")
)

// withTimelineHint adds to errNoTimestamps which revision the member itself had. Other members' data may say no
// more than that, and an operator may know that this one was up to date.
func (c *replayer) withTimelineHint(err error, index uint64) error {
	if !errors.Is(err, errNoTimestamps) {
		return err
	}
	r, replayErr := c.replayTo(Moment{Index: index})
	if replayErr != nil {
		return err
	}
	defer r.close()
	return fmt.Errorf("%w. If this member was up to date, and ran with --retain-log, "+
		"it had revision %d then", err, r.machine.Revision())
}

// indexAtTime returns the last entry of a time: the last one that this member had applied by then, or a
// later one that was proposed before. The notes alone do not tell: the member may have lagged, or
// been stopped, or run without notes. So the next write must say that it is of a later time.
// snapshots are those that are on the disk. With errNoTimestamps it returns the last entry that is certain.
func (c *replayer) indexAtTime(t time.Time, snapshots []snapshot.Info) (uint64, error) {
	marks, err := timeline.Read(c.ports.SnapshotDisk)
	if err != nil {
		return 0, err
	}
	if len(marks) == 0 {
		return 0, fmt.Errorf("%w: it has no timestamps, because the member ran without "+
			"--retain-log: specify a revision", ErrNoMoment)
	}
	checkpoint, ok := timeline.At(marks, t)
	if !ok {
		return 0, fmt.Errorf("%w: %s is before %s, the earliest retained time", ErrNoMoment, t.Format(time.RFC3339), marks[0].At.Format(time.RFC3339))
	}
	index, last := checkpoint.Index, checkpoint.Index
	newest := newestSnapshotEnd(snapshots)
	var uncertainty error // why entries after index may be of that time, too
	err = wal.ReplayAfter(c.ports.WALDisk, checkpoint.Index, newest, func(e *raftpb.Entry) error {
		if e.GetIndex() != last+1 {
			uncertainty = cmp.Or(uncertainty, errReplacedBySnapshot)
		}
		last = e.GetIndex()
		batch, err := decodeEntry(e, c.config.KnownFormat)
		switch {
		case err != nil:
			return err
		case batch == nil || len(batch.Requests) == 0:
		case batch.UnixMs == 0: // also in a newer cluster, from a member that lags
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
			ErrNoMoment, t.Format(time.RFC3339), index, err)
	}
	return index, err
}

// newestSnapshotEnd returns the last entry of the newest snapshot, or zero. Even the name of a damaged one
// shows whether the WAL's tail was superseded, wherever a replay begins.
func newestSnapshotEnd(snapshots []snapshot.Info) wal.LogEnd {
	if len(snapshots) == 0 {
		return wal.LogEnd{}
	}
	last := snapshots[len(snapshots)-1]
	return wal.LogEnd{Index: last.Index, Term: last.Term}
}

// errPastEndOfWAL says that a point in time lies behind all that there is.
var errPastEndOfWAL = errors.New("the WAL ends")

// replayFromSnapshotTo begins with a snapshot, or with the beginning of the log. It returns nil where that is of a later time.
func replayFromSnapshotTo(c *replayer, start snapshot.Info, newest wal.LogEnd, at Moment) (r *replay, err error) {
	until := int64(math.MaxInt64)
	if at.Revision != 0 {
		until = at.Revision
	}
	if start.Index > 0 {
		if later, err := isAfterTarget(c, start, at); later || err != nil {
			return nil, err
		}
		_, err = c.snapshotIdentity(start)
	}
	if err == nil {
		r, err = c.replayFrom(start)
	}
	if err != nil {
		return nil, fmt.Errorf("load the snapshot of entry %d: %w", start.Index, c.config.ExplainOutdated(err))
	}
	machine := r.machine
	reached := func() bool {
		index, term := machine.Applied()
		bootstrapped := term > 1 // the entries that found a cluster, in the first term, say who its members are
		return at.Revision != 0 && machine.Revision() == at.Revision && bootstrapped || at.Index != 0 && index == at.Index
	}
	if reached() {
		return r, nil
	}
	err = wal.ReplayAfter(c.ports.WALDisk, start.Index, newest, func(e *raftpb.Entry) error {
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
		return nil
	})
	if errors.Is(err, errTargetReached) {
		return r, nil
	}
	if r.close(); err == nil {
		index, _ := machine.Applied()
		err = fmt.Errorf("%w with revision %d, entry %d", errPastEndOfWAL, machine.Revision(), index)
	}
	return nil, err
}

// snapshotIdentity says whose a snapshot is. wal.ErrIdentity: the log is another's.
func (c *replayer) snapshotIdentity(info snapshot.Info) (wal.Identity, error) {
	r, err := snapshot.Open(c.ports.SnapshotDisk, info.Index, info.Term)
	if err != nil {
		return wal.Identity{}, err
	}
	id := r.Identity()
	if err := r.Close(); err != nil {
		return id, err
	}
	// What else is wrong with the log is found as it is read.
	if log, _, _, err := wal.Whose(c.ports.WALDisk); err == nil && log != id {
		return id, fmt.Errorf("%w: the WAL belongs to cluster %x member %x, but %s to cluster %x "+
			"member %x: specify the directories of the same member",
			wal.ErrIdentity, log.Cluster, log.Member, info.Name, id.Cluster, id.Member)
	}
	return id, nil
}

// likelyReferencesLoss says whether a snapshot is likely to name a value that is lost: it is of a later time than the
// oldest of them. Then it is not worth a try. Of hundreds of snapshots each would take long.
func (c *replayer) likelyReferencesLoss(info snapshot.Info, loss statemachine.Loss) bool {
	if !loss.Any() || info.Index == 0 {
		return false
	}
	later, _ := isAfterTarget(c, info, Moment{Revision: loss.Values[0].Revision.Main - 1})
	return later
}

// isAfterTarget says whether a snapshot is of a time after a point in time.
func isAfterTarget(c *replayer, start snapshot.Info, at Moment) (bool, error) {
	if at.Revision == 0 {
		return start.Index > at.Index, nil
	}
	r, err := snapshot.Open(c.ports.SnapshotDisk, start.Index, start.Term)
	if err != nil {
		return false, err
	}
	revision, err := statemachine.SnapshotRevision(r, c.config.KnownFormat)
	return revision > at.Revision, errors.Join(err, r.Close())
}

// RefoundAt is Refound with the state of an earlier point in time: see StateAt. Here, too, the disks may be in use. config needs no ids: they are those of the disks.
func RefoundAt(config node.Config, ports node.Ports, at Moment, opts Refounding, to node.Ports) (remains Remains, err error) {
	id, incarnation, term, err := wal.Whose(ports.WALDisk)
	if err != nil {
		return remains, err
	}
	config.ID, config.ClusterID = port.MemberID(id.Member), id.Cluster
	if config, err = config.WithDefaults(); err != nil {
		return remains, err
	}
	r, err := (&replayer{config: config, ports: ports}).replayTo(at)
	if err != nil {
		return remains, err
	}
	defer r.close()
	remains = Remains{Revision: r.machine.Revision(), Members: r.machine.Members()}
	remains.Index, remains.Term = r.machine.Applied()
	remains.Committed = remains.Index
	err = remains.writeNewCluster(config, r, max(term, remains.Term), incarnation+1, opts, to)
	return remains, err
}
