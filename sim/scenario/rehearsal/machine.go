package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

var errIO = errors.New("input/output error")

// machine is a boot.Machine in which one operation of a process may fail. Each site has one chance
// to fail, so a repeated command gets further each time, and a late step fails as often as an
// early one.
type machine struct {
	*world.Tree
	rng *prng.Source
	// rate is the permille of sites that fail, or 0.
	rate int
	// tried has the sites that have had their chance. visits counts those of this process.
	tried  map[site]bool
	visits map[site]int
	// failed is the operation of this process that has failed. If crashed, so do all later ones.
	failed  error
	crashed bool
	// noSwap makes the file system one without an atomic exchange.
	noSwap bool
	// home, unless nil, is told about the open files in homeDir.
	home    *datadir.DirMonitor
	homeDir string
}

// site is the nth use of an operation on a path.
type site struct {
	op, path string
	nth      int
}

// maxVisits keeps the many writes to one file from taking all the failures.
const maxVisits = 4

// inject returns the error of an operation, if it is to fail.
func (m *machine) inject(op, path string, rate int) error {
	if m.crashed {
		return m.failed
	}
	if rate == 0 || m.failed != nil {
		return nil
	}
	s := site{op: op, path: path}
	m.visits[s]++
	s.nth = min(m.visits[s], maxVisits)
	if m.tried[s] {
		return nil
	}
	m.tried[s] = true
	if m.rng.Permille(rate) {
		m.failed = fmt.Errorf("%s %s: %w", op, filepath.ToSlash(path), errIO)
		m.crashed = m.rng.Permille(250)
	}
	return m.failed
}

// change performs a mutation. One that fails may take effect, as when only its fsync fails.
func (m *machine) change(op, path string, do func() error) error {
	err := m.inject(op, path, m.rate)
	if err == nil || !m.crashed && !strings.HasPrefix(op, "sync") && m.rng.Permille(300) {
		return cmp.Or(do(), err)
	}
	return err
}

// query performs an operation that returns a result. These are many, so fewer of them fail.
func query[T any](m *machine, op, path string, do func() (T, error)) (result T, err error) {
	if err := m.inject(op, path, m.rate/4); err != nil {
		return result, err
	}
	return do()
}

// List implements boot.Machine, as do the following methods.
func (m *machine) List(dir string) ([]datadir.Entry, error) {
	return query(m, "list", dir, func() ([]datadir.Entry, error) { return m.Tree.List(dir) })
}

func (m *machine) Read(path string) (string, error) {
	return query(m, "read", path, func() (string, error) { return m.Tree.Read(path) })
}

func (m *machine) Write(path, text string) error {
	return m.change("write", path, func() error { return m.Tree.Write(path, text) })
}

func (m *machine) MakeDir(dir string) error {
	return m.change("mkdir", dir, func() error { return m.Tree.MakeDir(dir) })
}

func (m *machine) Move(from, to string) error {
	return m.change("move", from, func() error { return m.Tree.Move(from, to) })
}

func (m *machine) Swap(a, b string) error {
	if m.noSwap {
		return errors.ErrUnsupported
	}
	return m.change("swap", b, func() error { return m.Tree.Swap(a, b) })
}

func (m *machine) Remove(path string) error {
	return m.change("remove", path, func() error { return m.Tree.Remove(path) })
}

func (m *machine) RemoveAll(path string) error {
	return m.change("remove all", path, func() error { return m.Tree.RemoveAll(path) })
}

func (m *machine) Disk(dir string) port.Disk { return disk{m.disk(dir), m, dir} }

// disk returns a directory's files without the injected errors.
func (m *machine) disk(dir string) *world.Disk { return m.Tree.Disk(dir).(*world.Disk) }

// disk is a directory of a machine.
type disk struct {
	*world.Disk
	m   *machine
	dir string
}

// path ignores the number in a name, so that all segments are one site.
func (d disk) path(name string) string {
	kind, _, _ := strings.Cut(name, "-")
	return d.dir + "/" + kind
}

// Create implements port.Disk, as do the following methods.
func (d disk) Create(name string, size int64) (port.File, error) {
	if err := d.m.inject("create", d.path(name), d.m.rate); err != nil {
		return nil, err
	}
	f, err := d.Disk.Create(name, size)
	return d.track(name, f, err)
}

func (d disk) Open(name string) (port.File, error) {
	open := func() (port.File, error) { return d.Disk.Open(name) }
	f, err := query(d.m, "open", d.path(name), open)
	return d.track(name, f, err)
}

func (d disk) List() ([]string, error) { return query(d.m, "names", d.dir, d.Disk.List) }

func (d disk) Rename(from, to string) error {
	return d.m.change("rename", d.path(to), func() error { return d.Disk.Rename(from, to) })
}

func (d disk) Remove(name string) error {
	return d.m.change("unlink", d.path(name), func() error { return d.Disk.Remove(name) })
}

func (d disk) SyncDir() error { return d.m.change("syncdir", d.dir, d.Disk.SyncDir) }

func (d disk) watched() bool { return d.m.home != nil && d.dir == d.m.homeDir }

func (d disk) track(name string, opened port.File, err error) (port.File, error) {
	if err != nil {
		return nil, err
	}
	f := &file{File: opened, d: d, name: name, path: d.path(name)}
	f.size, err = opened.Size()
	if d.watched() {
		d.m.home.Opened(f, func() datadir.DirHandle { return d.m.place(d.dir) })
	}
	return f, err
}

// file is an open file of a machine.
type file struct {
	port.File
	d          disk
	name, path string
	size       int64 // when it was opened
	written    bool
}

// ReadAt implements port.File, as do the following methods.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	return query(f.d.m, "read", f.path, func() (int, error) { return f.File.ReadAt(p, off) })
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	f.written = true
	if err := f.d.m.inject("write", f.path, f.d.m.rate); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f *file) Size() (int64, error) { return query(f.d.m, "stat", f.path, f.File.Size) }

func (f *file) Sync() error { return f.d.m.change("sync", f.path, f.File.Sync) }

func (f *file) Close() error {
	if f.d.watched() {
		f.d.m.home.Closing(f)
	}
	return cmp.Or(f.File.Close(), f.d.m.inject("close", f.path, f.d.m.rate/4))
}
