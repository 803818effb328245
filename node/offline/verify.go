package offline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Damage is one place in a data directory where something is not what was written.
type Damage struct {
	File   string `json:"file"` // its path
	Offset int64  `json:"offset"`
	Reason string `json:"reason"`
	// Spare says that the member starts all the same: what is there is kept for others that lag, or
	// not at all.
	Spare bool `json:"spare"`
}

// Verified is what Verify has found.
type Verified struct {
	Identity  wal.Identity
	Log       *wal.Summary    // nil: there is none, or it is damaged where a start reads it
	Snapshots []snapshot.Info // all of them
	State     *Holdings       // nil: it can't be read
	Damages   []Damage
	// Loss are the values that can't be read: of State, or else of what is intact.
	Loss statemachine.Loss
	// Advice says how to go on where the log can't be applied for want of a value.
	Advice string
	// History is node.Status.HistoryID. It is nil if the data has none yet, or it is unreadable.
	History *uint64
}

// Note is what a note beside the data says of whose it is.
type Note struct {
	Name     string
	Identity wal.Identity
	Known    bool  // there is such a note
	Err      error // it is damaged
}

// Verify reads all of the data: the log with its history, and each snapshot. It compares every
// checksum, applies the log, and holds what comes of it to the rules of the formats, of raft and of
// the state. The error says that it could not look; damage is none.
func (d *Data) Verify(note Note) (*Verified, error) {
	v := &Verified{}
	watermark, err := wal.ReadReach(d.Snapshots)
	if err != nil {
		v.addDamage(d, d.SnapshotsAt, wal.ReachName, err, false)
	}
	if note.Err != nil {
		v.addDamage(d, d.NotesAt, note.Name, note.Err, false)
	}
	v.checkWAL(d, watermark)
	if v.Identity == (wal.Identity{}) && watermark != nil {
		v.Identity = watermark.Identity
	}
	if id := note.Identity; note.Known && v.Identity == (wal.Identity{}) {
		v.Identity = id
	} else if note.Known && id != v.Identity {
		v.addDamage(d, d.NotesAt, note.Name, fmt.Errorf("it names member %x of cluster %x, but the "+
			"data belongs to member %x of cluster %x", id.Member, id.Cluster,
			v.Identity.Member, v.Identity.Cluster), false)
	}
	if v.Identity == (wal.Identity{}) && len(v.Damages) == 0 && !d.Lived {
		return v, nil // no member has written anything yet
	}
	if err := v.checkSnapshots(d); err != nil {
		return nil, err
	}
	if len(v.Damages) == v.countNonFatal() {
		v.checkState(d)
	}
	v.checkLineage(d)
	if err := d.checkNotCorrupt(v.Identity); err != nil {
		v.addDamage(d, d.NotesAt, CorruptName, err, false)
	}
	return v, nil
}

// countNonFatal counts the damages that keep no member from starting.
func (v *Verified) countNonFatal() (n int) {
	for _, d := range v.Damages {
		if d.Spare {
			n++
		}
	}
	return n
}

// addDamage notes damage to a file in the directory at. The error may know better which file of the log
// or of the snapshots it is.
func (v *Verified) addDamage(d *Data, dir, file string, err error, nonFatal bool) {
	damage := Damage{Reason: err.Error(), Spare: nonFatal}
	if c := (*wal.CorruptError)(nil); errors.As(err, &c) {
		file, damage.Offset, damage.Reason = c.File, c.Offset, c.Reason
		if dir = d.LogAt; file == wal.ReachName || strings.HasPrefix(file, "snap-") || values.IsFile(file) {
			dir = d.SnapshotsAt
		}
	}
	damage.File = filepath.Join(dir, file)
	v.Damages = append(v.Damages, damage)
}

func (v *Verified) checkWAL(d *Data, watermark *wal.Reach) {
	summary, err := wal.Examine(d.Log, wal.Examination{
		Reach:   watermark,
		Damaged: func(c *wal.CorruptError, history bool) { v.addDamage(d, d.LogAt, "", c, history) },
	})
	switch {
	case errors.Is(err, port.ErrNotExist): // Read says whether there should be one
	case err != nil:
		v.addDamage(d, d.LogAt, "", err, false)
	case summary != nil:
		v.Log, v.Identity = summary, summary.Identity
	}
}

// checkSnapshots checks each snapshot. The log goes on from one of them. Others are older, or were
// finished when the member ended, and the next start removes them.
func (v *Verified) checkSnapshots(d *Data) error {
	var err error
	if v.Snapshots, err = snapshot.List(d.Snapshots); err != nil {
		return err
	}
	for _, info := range v.Snapshots {
		nonFatal := v.Log != nil && v.Log.Snapshot.Index != info.Index
		if err := checkSnapshot(d.config(v.Identity), d.ports(), info); errors.Is(err, node.ErrOutdated) {
			return err
		} else if err != nil {
			v.addDamage(d, d.SnapshotsAt, info.Name, err, nonFatal)
		}
	}
	return nil
}

// checkState applies the log to the snapshot that it goes on from.
func (v *Verified) checkState(d *Data) {
	state, err := Read(d.config(v.Identity), d.ports(), false)
	if errors.As(err, new(*statemachine.ValueError)) {
		v.addDamage(d, d.LogAt, "", err, false)
		if intact := d.ReadIntact(); intact.salvage != nil {
			v.Loss, v.Advice = intact.salvage.Loss, fmt.Sprintf("%v. %s", err, intact.Say())
		}
		return
	}
	if err == nil {
		defer state.Close()
		v.Loss, err = state.Loss()
	}
	if err == nil && !v.Loss.Any() {
		err = state.Check()
	}
	if err != nil {
		v.addDamage(d, d.LogAt, "", err, false)
		return
	}
	for _, lost := range v.Loss.Values {
		v.addDamage(d, d.SnapshotsAt, "", lost, false)
	}
	// A stretch of lost values is one damage.
	v.Damages = slices.CompactFunc(v.Damages, func(a, b Damage) bool {
		return a.File == b.File && a.Reason == b.Reason && values.IsFile(filepath.Base(a.File))
	})
	v.State = state
}
