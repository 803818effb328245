package rehearsal

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/sim/world"
)

// place is an open directory of a machine.
type place struct {
	m    *machine
	path string
	held *world.Disk
}

func (m *machine) place(path string) datadir.Place { return place{m, path, m.disk(path)} }

// Holds implements datadir.Place.
func (p place) Holds() datadir.Sight {
	switch {
	case !p.m.Exists(p.path):
		return datadir.Nothing
	case p.m.disk(p.path) != p.held:
		return datadir.Another
	}
	return datadir.Itself
}

// Close implements datadir.Place.
func (place) Close() {}

// Written implements datadir.OpenFile, as do the following methods.
func (f *file) Written() bool { return f.written }

func (f *file) Deleted() bool {
	_, deleted := f.d.OpenFiles()
	return slices.Contains(deleted, f.name)
}

func (f *file) Truncated() bool {
	size, err := f.File.Size()
	return err == nil && size < f.size
}

// takeAway moves, replaces, deletes or truncates the files of an open member. Its WAL's disk must
// notice, as the member would otherwise acknowledge writes that no restart finds.
func takeAway(b *bench) {
	home := &datadir.Home{}
	b.machine.home = home
	b.machine.homeDir = b.logDir()
	expect := func(want error, after string) {
		_, err := home.Found(home.Look()())
		b.require(errors.Is(err, want), invariantAstray, "after %s: %v", after, err)
	}
	b.running = func(s *boot.Start) error {
		var kept []datadir.Place
		for _, path := range s.Dir.Kept() {
			kept = append(kept, b.machine.place(path))
		}
		home.Keep(kept)
		b.require(home.Own() != nil, invariantAstray, "the directory of the WAL is not held open")
		dir := []string{memberDir, snapshotDir, b.logDir()}[b.rng.Intn(3)]
		b.must(b.tree.Move(dir, elsewhere))
		expect(datadir.ErrMissing, "a move")
		b.must(b.tree.MakeDir(dir))
		expect(datadir.ErrAstray, "a mount")
		b.must(errors.Join(b.tree.RemoveAll(dir), b.tree.Move(elsewhere, dir)))
		expect(nil, "the directory is back")

		log := b.machine.disk(b.logDir())
		names, err := log.List()
		if b.rng.Permille(500) {
			log.Clear()
			log.Put("other", nil)
		} else {
			log.Truncate(names[len(names)-1], 0)
		}
		expect(datadir.ErrAstray, "a log cleanup")
		return err
	}
	b.must(b.once(b.start))
	home.Close(home.Seen())
	expect(datadir.ErrAstray, "the member has stopped") // so that it reports no clean stop
}
