package rehearsal

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/world"
)

// place is an open directory of a machine.
type place struct {
	m    *machine
	path string
	held *world.Disk
}

func (m *machine) place(path string) datadir.DirHandle { return place{m, path, m.disk(path)} }

// Holds implements datadir.DirHandle.
func (p place) Holds() datadir.PathState {
	switch {
	case !p.m.Exists(p.path):
		return datadir.PathMissing
	case p.m.disk(p.path) != p.held:
		return datadir.PathReplaced
	}
	return datadir.PathSame
}

// Close implements datadir.DirHandle.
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
	home := &datadir.DirMonitor{}
	b.machine.home = home
	b.machine.homeDir = b.logDir()
	expect := func(want error, after string) {
		_, err := home.SetResult(home.Locate()())
		b.require(errors.Is(err, want), invariantFilesMissing, "after %s: %v", after, err)
	}
	b.running = func(s *boot.Start) error {
		var kept []datadir.DirHandle
		for _, path := range s.Dir.RequiredDirs() {
			kept = append(kept, b.machine.place(path))
		}
		home.Require(kept)
		b.require(home.Dir() != nil, invariantFilesMissing,
			"the directory of the WAL is not held open")
		dir := []string{memberDir, snapshotDir, b.logDir()}[b.rng.Intn(3)]
		b.must(b.tree.Move(dir, elsewhere))
		expect(datadir.ErrMissing, "a move")
		b.must(b.tree.MakeDir(dir))
		expect(datadir.ErrFilesMissing, "a mount")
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
		expect(datadir.ErrFilesMissing, "a log cleanup")
		return err
	}
	b.must(b.once(b.start))
	home.Close(home.Err())
	expect(datadir.ErrFilesMissing, "the member has stopped") // so that it reports no clean stop
}
