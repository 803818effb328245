package node

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/timeline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// This file winds a state back: it makes what a cluster held at an earlier point in time, from the disks of one member. It loads a snapshot from before that point, and
// applies the log after it. Config.RetainLog says how far back that goes.

// Moment is a point in time: of the three, the one that is not zero.
type Moment struct {
	Revision int64
	Time     time.Time // to the second
	Index    uint64    // of the log's last entry
}

func (m Moment) String() string {
	switch {
	case m.Revision != 0:
		return fmt.Sprintf("revision %d", m.Revision)
	case !m.Time.IsZero():
		return m.Time.Format(time.RFC3339)
	}
	return fmt.Sprintf("entry %d", m.Index)
}

// ErrNoMoment is returned where a member's disks do not lead back, or not on, to the point in time.
var ErrNoMoment = errors.New("node: this member's data does not lead to that point in time")

// errThere ends a replay that has come to the point in time.
var errThere = errors.New("there")

// StateAt makes the state of an earlier point in time. It changes nothing on the disks, and they may be in use: then it can fail, as files go, and succeed when it is tried again.
// Of ports it uses the disks, and of config the format version that is known.
func StateAt(config Config, ports Ports, at Moment) (*statemachine.Machine, error) {
	defaulted(&config.KnownFormat, format.Newest)
	if !at.Time.IsZero() {
		var err error
		if at.Index, err = indexAt(ports.SnapshotDisk, at.Time); err != nil {
			return nil, err
		}
	}
	snapshots, err := snapshot.List(ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	// The newest snapshot that is not of a later time is the nearest. If that one is damaged, or the log after it, an older one may do.
	var errs []error
	for _, begin := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		machine, err := windBack(&core{config: config, ports: ports}, begin, at)
		if err == nil && machine != nil {
			return machine, nil
		}
		if err != nil && !slices.ContainsFunc(errs, func(e error) bool { return e.Error() == err.Error() }) {
			errs = append(errs, err)
		}
		if errors.Is(err, errLogEnds) {
			break // it ends there from any older snapshot, too
		}
	}
	if gone := len(errs) - 1; gone >= 0 && errors.Is(errs[gone], wal.ErrGone) { // the log's beginning, which comes last
		if errs = errs[:gone]; gone == 0 {
			errs = []error{errors.New("what is kept begins later")}
		}
	}
	return nil, fmt.Errorf("%w: %v: %w", ErrNoMoment, at, errors.Join(errs...))
}

// indexAt returns the last entry that was applied at a time.
func indexAt(d port.Disk, t time.Time) (uint64, error) {
	marks, err := timeline.Read(d)
	if err != nil {
		return 0, err
	}
	if len(marks) == 0 {
		return 0, fmt.Errorf("%w: it does not say when anything happened, as the member ran without --retain-log: name a revision", ErrNoMoment)
	}
	m, ok := timeline.At(marks, t)
	if !ok {
		return 0, fmt.Errorf("%w: %s is before %s, when it begins", ErrNoMoment, t.Format(time.RFC3339), marks[0].At.Format(time.RFC3339))
	}
	if m == marks[len(marks)-1] {
		return math.MaxUint64, nil // all that there is
	}
	return m.Index, nil
}

// errLogEnds says that a point in time lies behind all that there is.
var errLogEnds = errors.New("the log ends")

// windBack begins with a snapshot, or with the beginning of the log. It returns nil where that is of a later time.
func windBack(c *core, begin snapshot.Info, at Moment) (*statemachine.Machine, error) {
	machine, until := statemachine.New(), int64(math.MaxInt64)
	if at.Revision != 0 {
		until = at.Revision
	}
	if begin.Index > 0 {
		if later, err := isLater(c, begin, at); later || err != nil {
			return nil, err
		}
		var err error
		if machine, err = c.loadSnapshot(begin.Index, begin.Term); err != nil {
			return nil, fmt.Errorf("load the snapshot of entry %d: %w", begin.Index, c.readableSnapshot(err))
		}
	}
	there := func() bool {
		index, term := machine.Applied()
		founded := term > 1 // the entries that found a cluster, in the first term, say who its members are
		return at.Revision != 0 && machine.Revision() == at.Revision && founded || at.Index != 0 && index == at.Index
	}
	if there() {
		return machine, nil
	}
	err := wal.Replay(c.ports.WALDisk, begin.Index, func(e *raftpb.Entry) error {
		if last, _ := machine.Applied(); e.GetIndex() != last+1 {
			return fmt.Errorf("entries %d to %d are missing, as another member's snapshot has taken their place: the data of another member may have them", last+1, e.GetIndex()-1)
		}
		if err := c.applyTo(machine, e, until); err != nil {
			return fmt.Errorf("entry %d of the log: %w", e.GetIndex(), err)
		}
		for machine.CompactStep(compactAtOnce) { // else everything that there ever was would stay in memory
			continue
		}
		if there() {
			return errThere
		}
		return nil
	})
	if errors.Is(err, errThere) || err == nil && at.Index == math.MaxUint64 {
		return machine, nil
	}
	if err == nil {
		index, _ := machine.Applied()
		err = fmt.Errorf("%w with revision %d, entry %d", errLogEnds, machine.Revision(), index)
	}
	return nil, err
}

// compactAtOnce is how many events a step of a compaction looks at here, where nobody waits.
const compactAtOnce = 1 << 16

// isLater says whether a snapshot is of a time after a point in time.
func isLater(c *core, begin snapshot.Info, at Moment) (bool, error) {
	if at.Revision == 0 {
		return begin.Index > at.Index, nil
	}
	r, err := snapshot.Open(c.ports.SnapshotDisk, begin.Index, begin.Term)
	if err != nil {
		return false, err
	}
	revision, err := statemachine.SnapshotRevision(r, c.config.KnownFormat)
	return revision > at.Revision, errors.Join(err, r.Close())
}

// RefoundAt is Refound with the state of an earlier point in time: see StateAt. Here, too, the disks may be in use. config needs no ids: they are those of the disks.
func RefoundAt(config Config, ports Ports, at Moment, how Refounding, to Ports) (left Remains, err error) {
	id, incarnation, term, err := wal.Whose(ports.WALDisk)
	if err != nil {
		return left, err
	}
	config.ID, config.ClusterID = port.MemberID(id.Member), id.Cluster
	if config, err = config.WithDefaults(); err != nil {
		return left, err
	}
	machine, err := StateAt(config, ports, at)
	if err != nil {
		return left, err
	}
	left = Remains{Revision: machine.Revision(), Members: machine.Members()}
	left.Index, left.Term = machine.Applied()
	left.Committed = left.Index
	return left, left.refound(config, machine, max(term, left.Term), incarnation+1, how, to)
}
