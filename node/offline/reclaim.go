package offline

import (
	"io"
	"slices"

	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// reclaimer keeps the value files of a replay as small as a member's. A log can hold far more
// bytes than the state ever did, and no background task runs during a replay.
type reclaimer struct {
	files *values.Files // nil if the values are not in files
	// existing is how many files predate the replay. They are left alone.
	existing int
	// slack is how much garbage is tolerated on top of half the live bytes.
	slack int64
	live  int64 // at the last check
}

func newReclaimer(outside store.External) *reclaimer {
	files, _ := outside.Files.(*values.Files)
	if files == nil || !outside.FilesAllowed {
		return &reclaimer{}
	}
	return &reclaimer{files: files, existing: len(files.List()), slack: outside.Memory}
}

func (r *reclaimer) ownFiles() []values.File {
	if r.files == nil {
		return nil
	}
	return r.files.List()[r.existing:]
}

// discard removes the files of an abandoned replay.
func (r *reclaimer) discard() error {
	for _, f := range r.ownFiles() {
		if err := r.files.Remove(f.Number); err != nil {
			return err
		}
	}
	return nil
}

// shrink frees memory and disk space after an entry.
func (r *reclaimer) shrink(m *statemachine.Machine) error {
	if err := m.Shrink(); err != nil {
		return err
	}
	return r.reclaim(m)
}

// load reads a full backup. Before bucket format 3 that has every version in full, so the deltas
// are rebuilt.
func (r *reclaimer) load(in io.Reader, outside store.External) (*statemachine.Machine, error) {
	outside.BuildDeltas = r.files != nil
	files := r.files
	if files == nil { // a delta precedes its base, so it needs a file
		var err error
		files, err = valuesInMemory()
		if err != nil {
			return nil, err
		}
		outside = store.External{Files: files, FilesAllowed: true}
	}
	restorer := statemachine.NewRestorer(format.Newest, outside)
	restorer.AcceptStored(files)
	restorer.AfterRecord = func(m *statemachine.Machine) error {
		if m.Format() >= format.OwnedSeries {
			m.Replaced() // the leader has already chosen the deltas
			return nil
		}
		return r.reclaim(m)
	}
	if _, err := io.Copy(restorer, in); err != nil {
		return nil, err
	}
	return restorer.Finish()
}

func (r *reclaimer) reclaim(m *statemachine.Machine) error {
	if r.files == nil {
		return nil
	}
	if err := r.writeDeltas(m); err != nil {
		return err
	}
	return r.collect(m)
}

// writeDeltas stores replaced values as differences from their successors.
func (r *reclaimer) writeDeltas(m *statemachine.Machine) error {
	for _, replaced := range m.Replaced() {
		kv, newer, err := replaced.Read()
		if err != nil {
			return err
		}
		delta := values.Value{KeyValue: kv, DeltaBase: newer, DeltaOnly: true}
		pieces, written, err := r.files.Write([]values.Value{delta}, false)
		if err != nil {
			return err
		}
		if written[0] {
			m.MarkDelta(replaced, pieces[0])
		}
	}
	return nil
}

// collect rewrites the files that are more than a quarter garbage, once a third of all bytes are.
// The margin between the two bounds the copying.
func (r *reclaimer) collect(m *statemachine.Machine) error {
	if m.ValuesInFiles() == r.live {
		return nil
	}
	r.live = m.ValuesInFiles()
	garbage := func(f values.File) int64 {
		const headerBytes = 64 // at most; a copy would have them again
		return f.Bytes - m.FileUse(f.Number).Bytes - headerBytes
	}
	files := r.ownFiles()
	total := int64(0)
	for _, f := range files {
		total += garbage(f)
	}
	if total <= r.live/2+r.slack {
		return nil
	}
	// Start with the newest file: copies are appended to it, which outdates its listed size.
	for _, f := range slices.Backward(files) {
		if garbage(f) <= f.Bytes/4 {
			continue
		}
		if err := r.evacuate(m, f.Number); err != nil {
			return err
		}
	}
	return nil
}

// evacuate moves the live values out of a file, and removes it.
func (r *reclaimer) evacuate(m *statemachine.Machine, file uint32) error {
	if m.FileUse(file).Bytes > 0 {
		live := m.Extents(file)
		pieces := make([]store.Extent, len(live))
		for i := range live {
			pieces[i] = live[i].Extent
		}
		copies, err := r.files.Copy(pieces)
		if err != nil {
			return err
		}
		m.Moved(live, copies)
	}
	return r.files.Remove(file)
}
