package offline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Damage describes one corruption in a data directory.
type Damage struct {
	File   string `json:"file"` // path
	Offset int64  `json:"offset"`
	Reason string `json:"reason"`
	// NonFatal is set if the member starts despite the damage: the data is unused, only retained
	// for lagging followers, or a redundant copy of the lineage file.
	NonFatal bool `json:"spare"`
}

// Verified is the result of Verify.
type Verified struct {
	Identity  wal.Identity
	Log       *wal.Summary // nil if missing, or damaged in a part that startup reads
	Snapshots []snapshot.Info
	State     *ReplayedState // nil if unreadable
	Damages   []Damage
	// Loss lists the unreadable values of State, or else of the salvaged state.
	Loss statemachine.Loss
	// Advice explains how to recover if a lost value prevents the replay.
	Advice string
	// History is node.Status.HistoryID. It is nil if the data has none yet, or it is unreadable.
	History *uint64
}

// Note is the member identity that a metadata file in the data directory records.
type Note struct {
	Name     string
	Identity wal.Identity
	Known    bool  // the file exists
	Err      error // the file is damaged
}

// Verify reads the whole WAL, including retained segments, and every snapshot. It verifies all
// checksums, replays the WAL, and checks the invariants of the formats, Raft and the state. Damage
// is reported in the result. An error means that the verification could not run.
func (d *Data) Verify(note Note) (*Verified, error) {
	v := &Verified{}
	watermark, err := wal.ReadWatermark(d.Snapshots)
	if err != nil {
		v.addDamage(d, d.SnapshotsAt, wal.WatermarkName, err, false)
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
	if v.Identity == (wal.Identity{}) && len(v.Damages) == 0 && !d.HasRun {
		return v, nil // no member data yet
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

// countNonFatal counts the damages that do not prevent startup.
func (v *Verified) countNonFatal() (n int) {
	for _, d := range v.Damages {
		if d.NonFatal {
			n++
		}
	}
	return n
}

// addDamage records damage to a file in dir. A wal.CorruptError overrides the file and directory.
func (v *Verified) addDamage(d *Data, dir, file string, err error, nonFatal bool) {
	damage := Damage{Reason: err.Error(), NonFatal: nonFatal}
	if c := (*wal.CorruptError)(nil); errors.As(err, &c) {
		file = c.File
		damage.Offset = c.Offset
		damage.Reason = c.Reason
		if dir = d.LogAt; file == wal.WatermarkName || strings.HasPrefix(file, "snap-") || values.IsFile(file) {
			dir = d.SnapshotsAt
		}
	}
	damage.File = filepath.Join(dir, file)
	v.Damages = append(v.Damages, damage)
}

func (v *Verified) checkWAL(d *Data, watermark *wal.Watermark) {
	summary, err := wal.Examine(d.Log, wal.Examination{
		Watermark: watermark,
		Damaged:   func(c *wal.CorruptError, nonFatal bool) { v.addDamage(d, d.LogAt, "", c, nonFatal) },
	})
	switch {
	case errors.Is(err, port.ErrNotExist): // Read checks whether a WAL must exist
	case err != nil:
		v.addDamage(d, d.LogAt, "", err, false)
	case summary != nil:
		v.Log = summary
		v.Identity = summary.Identity
	}
}

// checkSnapshots checks every snapshot. The WAL continues from one of them. The others are older,
// or were completed as the member exited, and the next start removes them.
func (v *Verified) checkSnapshots(d *Data) error {
	var err error
	v.Snapshots, err = snapshot.List(d.Snapshots)
	if err != nil {
		return err
	}
	for _, info := range v.Snapshots {
		nonFatal := v.Log != nil && v.Log.Snapshot.Index != info.Index
		if err := checkSnapshot(d.config(v.Identity), d.ports(), info); errors.Is(err, core.ErrOutdated) {
			return err
		} else if err != nil {
			v.addDamage(d, d.SnapshotsAt, info.Name, err, nonFatal)
		}
	}
	return nil
}

// checkState replays the WAL on its snapshot, and checks the result.
func (v *Verified) checkState(d *Data) {
	state, err := Read(d.config(v.Identity), d.ports(), false)
	if errors.As(err, new(*store.ValueError)) {
		v.addDamage(d, d.LogAt, "", err, false)
		if intact := d.ReadSalvageable(); intact.salvage != nil {
			v.Loss, v.Advice = intact.salvage.Loss, fmt.Sprintf("%v. %s", err, intact.Advice())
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
	// Report adjacent lost values as one damage.
	v.Damages = slices.CompactFunc(v.Damages, func(a, b Damage) bool {
		return a.File == b.File && a.Reason == b.Reason && values.IsFile(filepath.Base(a.File))
	})
	v.State = state
}
