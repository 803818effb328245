package disk

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/datadir"
)

// dying is the file system of a process that dies before one of its changes.
type dying struct {
	datadir.Files
	left int
}

type death struct{}

func (d *dying) step() datadir.Files {
	if d.left--; d.left < 0 {
		panic(death{})
	}
	return d.Files
}

func (d *dying) Write(path, text string) error { return d.step().Write(path, text) }
func (d *dying) MakeDir(dir string) error      { return d.step().MakeDir(dir) }
func (d *dying) Move(from, to string) error    { return d.step().Move(from, to) }
func (d *dying) Swap(a, b string) error        { return d.step().Swap(a, b) }
func (d *dying) Remove(path string) error      { return d.step().Remove(path) }
func (d *dying) RemoveAll(path string) error   { return d.step().RemoveAll(path) }

// survives says whether do comes to its end within so many changes.
func survives(changes int, do func(datadir.Files)) (alive bool) {
	defer func() {
		if r := recover(); r != nil && r != (death{}) {
			panic(r)
		}
	}()
	do(&dying{System, changes})
	return true
}

func needsSwap(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("Windows can't swap two names in one step")
	}
}

func holdsText(path, want string) bool {
	got, err := os.ReadFile(path)
	return err == nil && string(got) == want
}

var etcdDatabase = strings.Repeat("etcd's ", 1000)

// etcdFiles writes files as etcd has them, with a text in each segment of the log.
func etcdFiles(t *testing.T, path, log, text string) {
	t.Helper()
	write(t, filepath.Join(path, "member/snap/db"), etcdDatabase)
	write(t, filepath.Join(log, "0-0.wal"), text)
	write(t, filepath.Join(log, "1-9.wal"), text)
}

func hasEtcdFiles(path, log, text string) bool {
	return holdsText(filepath.Join(path, "member/snap/db"), etcdDatabase) &&
		holdsText(filepath.Join(log, "0-0.wal"), text) &&
		holdsText(filepath.Join(log, "1-9.wal"), text)
}

// Where a takeover is cut off before its swap, etcd may run again. What it writes then counts.
func TestTakeOver_CutOffAtEachStep(t *testing.T) {
	needsSwap(t)
	const segment = "wal-0000000000000001.log"
	for _, apart := range []bool{false, true} {
		for step, done := 0, false; !done; step++ {
			path, walDir := filepath.Join(t.TempDir(), "data"), ""
			log := filepath.Join(path, "member/wal")
			keptLog := filepath.Join(path, "etcd-before/member/wal")
			if apart {
				walDir = t.TempDir()
				log, keptLog = walDir, filepath.Join(walDir, "etcd-before")
			}
			text := "first"
			takeOver := func(on datadir.Files) {
				o := datadir.Options{WALDir: walDir, WALPath: walDir}
				if _, err := datadir.TakeOver(on, path, o, func(d *datadir.Dir) error {
					write(t, filepath.Join(d.LogPath(), segment), text)
					return d.Opened()
				}); err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
			}
			etcdFiles(t, path, log, text)
			done = survives(step, takeOver)
			if hasEtcdFiles(path, log, text) {
				text = "later"
				etcdFiles(t, path, log, text)
				takeOver(System)
			}
			refusesEtcd(t, path)
			d := mustOpenDir(t, path, DirOptions{WALDir: walDir})
			if !d.Lived() || !holdsText(filepath.Join(d.LogPath(), segment), text) {
				t.Errorf("step %d: the member does not have the data %q", step, text)
			}
			if !hasEtcdFiles(filepath.Join(path, "etcd-before"), keptLog, text) {
				t.Errorf("step %d: etcd's files are not kept", step)
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestTakeOver_WithoutASwapChangesNothing(t *testing.T) {
	defer func() { swap = swapNames }()
	swap = func(string, string) error { return errors.ErrUnsupported }
	path := t.TempDir()
	etcdFiles(t, path, filepath.Join(path, "member/wal"), "log")
	before := disktest.Tree(t, filepath.Join(path, "member"))
	_, err := datadir.TakeOver(System, path, datadir.Options{}, (*datadir.Dir).Opened)
	if left, _ := os.ReadDir(path); !errors.Is(err, errors.ErrUnsupported) || len(left) != 1 {
		t.Errorf("error %v, and the directory has %v", err, left)
	}
	disktest.SameTree(t, before, disktest.Tree(t, filepath.Join(path, "member")))
}

// Wherever a first start or a move of the guard is cut off, no data is unguarded, and detcd opens
// the directory.
func TestGuard_CutOffAtEachStep(t *testing.T) {
	needsSwap(t)
	unlocked := datadir.Options{Lock: func(string) error { return nil }}
	unlocked.Unlock = func() error { return nil }
	for _, old := range []bool{false, true} {
		for step, done := 0, false; !done; step++ {
			path := filepath.Join(t.TempDir(), "new")
			if old {
				path = disktest.DataDir(t, disktest.Users)
				write(t, filepath.Join(path, "member/snap"), guardText)
			}
			done = survives(step, func(on datadir.Files) {
				d, err := datadir.Open(on, path, unlocked)
				if err == nil && d.GuardIsOld() != old {
					t.Errorf("an old directory: %v; an old guard: %v", old, d.GuardIsOld())
				}
				if err != nil || d.MoveGuard() != nil {
					t.Fatalf("step %d: %v", step, err)
				}
			})
			if old {
				refusesEtcd(t, path)
			}
			d := mustOpenDir(t, path, DirOptions{})
			refusesEtcd(t, path)
			if err := errors.Join(d.MoveGuard(), d.Close()); err != nil {
				t.Fatal(err)
			}
			if !holdsText(filepath.Join(path, "member/snap/db"), guardText) {
				t.Errorf("step %d: k0s finds no member/snap/db", step)
			}
		}
	}
}

// A guard is written anew whatever has become of it. A database in its place is somebody's data.
func TestGuard_IsNoDatabase(t *testing.T) {
	path := lived(t, t.TempDir(), "")
	guard := filepath.Join(path, "member/snap/db")
	for _, text := range []string{"", guardText[:20]} {
		write(t, guard, text)
		if err := mustOpenDir(t, path, DirOptions{}).Close(); err != nil || !holdsText(guard, guardText) {
			t.Errorf("%q is not mended: %v", text, err)
		}
	}
	write(t, guard, etcdDatabase)
	if _, err := OpenDir(path, DirOptions{}); !errors.Is(err, ErrStockEtcd) {
		t.Errorf("with a database: error %v", err)
	}
}
