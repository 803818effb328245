package scenario

import (
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// At the end of a run a byte of one member's log goes bad, and its cluster is gone. What
// offline.ReadIntact saves then must be a state that there was.

// rotten is a disk on which one byte is read as another one, or can't be read.
type rotten struct {
	port.Disk
	name  string
	at    int64
	fails bool
}

type rottenFile struct {
	port.File
	rotten
}

var errRotten = errors.New("this sector can't be read")

// Open implements port.Disk.
func (d rotten) Open(name string) (port.File, error) {
	f, err := d.Disk.Open(name)
	if err != nil || name != d.name {
		return f, err
	}
	return &rottenFile{f, d}, nil
}

// ReadAt implements port.File.
func (f *rottenFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	i := f.at - off
	switch {
	case i < 0 || i >= int64(n):
		return n, err
	case f.fails:
		return int(i), errRotten
	}
	p[i] ^= 0x10
	return n, err
}

// before is the last entry of the batches before the byte. A batch counts as a whole or not at all.
func (d *rotten) before() (last uint64) {
	var within uint64
	_ = wal.Dump(d.Disk, func(r wal.Record) error {
		if r.File == d.name && r.Offset+r.Bytes > d.at {
			return errRotten // enough
		}
		switch {
		case r.Entry != nil:
			within = r.Entry.GetIndex()
		case r.Kind == "snapshot" && strings.HasSuffix(r.Text, "true"): // entries were voided
			within = 0
		}
		if r.Last {
			last = within
		}
		return nil
	})
	return last
}

// Salvage saves what is intact of a damaged log.
func Salvage(r *Run) {
	if !r.begin(true) {
		return
	}
	chance := r.World.Stream("salvage")
	s := shuffled(r.Present(), chance)[0]
	log := s.Host.Disk("wal").Durable()
	about, err := wal.Verify(log)
	if err != nil {
		r.Failf("recoverability", "the WAL of %s does not verify: %v", s.Name, err)
		return
	}
	bad := rotten{Disk: log, name: about.Segments[chance.Below(uint64(len(about.Segments)))]}
	bad.at, bad.fails = int64(chance.Below(uint64(about.Stop.Offset))), chance.Below(2) == 0
	wrong := func(format string, args ...any) {
		r.Failf("what is intact of a damaged log is a state that there was", "%s, whose %s is bad at offset %d: %s", s.Name, bad.name, bad.at, fmt.Sprintf(format, args...))
	}
	left, err := offline.ReadIntact(node.Config{}, node.Ports{WALDisk: bad, SnapshotDisk: s.Host.Disk("snap").Durable()})
	switch {
	case errors.Is(err, offline.ErrNothingLeft) && about.Snapshot.Index == 0:
		return // the damage is where the log begins
	case err != nil:
		wrong("%v", err)
		return
	}
	r.Story.Highlight("a corrupted copy of a WAL is salvaged offline")
	r.Counts.Salvaged++
	hash, known := r.Checks.States.At(left.Index)
	switch {
	case left.Index < about.Snapshot.Index:
		wrong("it ends with entry %d, before the snapshot of entry %d: %v", left.Index, about.Snapshot.Index, left.Damage)
	case left.Index < bad.before():
		wrong("it ends with entry %d, and the log is in order up to entry %d: %v", left.Index, bad.before(), left.Damage)
	case left.Damage != nil && !strings.Contains(left.Damage.Error(), "wal-"):
		wrong("it blames something else: %v", left.Damage)
	case left.Index == left.Committed && known && hash != left.StateHash():
		wrong("after entry %d the state was another one", left.Index)
	}
}
