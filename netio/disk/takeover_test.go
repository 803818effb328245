package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/storage/datadir"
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
	suite.Long(t, suite.Deterministic)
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
				if _, err := datadir.TakeOver(on, path, walDir, func(d *datadir.Dir) error {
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
			if apart {
				startUnmounted(t, path, walDir)
			}
			d := mustOpenDir(t, path, DirOptions{WALDir: walDir})
			if !d.HasRun() || !holdsText(filepath.Join(d.LogPath(), segment), text) {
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

// startUnmounted opens a directory while the disk of its log is an empty mount point.
func startUnmounted(t *testing.T, path, walDir string) {
	t.Helper()
	if err := errors.Join(os.Rename(walDir, walDir+"-away"), os.Mkdir(walDir, 0o700)); err != nil {
		t.Fatal(err)
	}
	if d, err := OpenDir(path, DirOptions{WALDir: walDir}); err == nil {
		_ = d.Close() // the member would find no log
	}
	if err := errors.Join(os.RemoveAll(walDir), os.Rename(walDir+"-away", walDir)); err != nil {
		t.Fatal(err)
	}
}

// A start that is refused again and again fills no disk.
func TestTakeOver_WithoutASwapLeavesNothing(t *testing.T) {
	needsSwap(t)
	defer func() { swap = swapNames }()
	for _, link := range []string{"member", "member/wal", ""} {
		root := t.TempDir()
		path := filepath.Join(root, "data")
		etcdFiles(t, path, filepath.Join(path, "member/wal"), "log")
		if at, to := filepath.Join(path, link), filepath.Join(root, "disk"); link == "" {
			swap = func(string, string) error { return errors.ErrUnsupported }
		} else if err := errors.Join(os.Rename(at, to), os.Symlink(to, at)); err != nil {
			t.Fatal(err)
		}
		names := func() (all []string) {
			_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
				all = append(all, path)
				return err // it shows in the names
			})
			return all
		}
		before := names()
		_, err := datadir.TakeOver(System, path, "", func(*datadir.Dir) error {
			return errors.New("it has begun to write")
		})
		if !errors.Is(err, errors.ErrUnsupported) || !slices.Equal(before, names()) {
			t.Errorf("link %q: error %v, and there is %v", link, err, names())
		}
	}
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
			t.Errorf("%q is not repaired: %v", text, err)
		}
	}
	write(t, guard, etcdDatabase)
	if _, err := OpenDir(path, DirOptions{}); !errors.Is(err, ErrStockEtcd) {
		t.Errorf("with a database: error %v", err)
	}
}

// A script has saved member/snap/db as its backup, and puts it back.
func TestGuard_ACopyOfItIsNoEmptyMember(t *testing.T) {
	path := t.TempDir()
	write(t, filepath.Join(path, "member/snap/db"), guardText)
	if _, err := OpenDir(path, DirOptions{}); !errors.Is(err, ErrFormat) {
		t.Errorf("error %v", err)
	}
}

// unreadable is a file system on which the reads of one file fail.
type unreadable struct {
	datadir.Files
	path string
}

func (u unreadable) Read(path string) (string, error) {
	if path == u.path {
		return "", errors.New("input/output error")
	}
	return u.Files.Read(path)
}

// FORMAT locates etcd's WAL. A takeover that ended without it would leave that WAL in --wal-dir,
// where it refuses every later start.
func TestTakeOver_UnreadableFormatIsRetried(t *testing.T) {
	needsSwap(t)
	path := filepath.Join(t.TempDir(), "data")
	walDir := t.TempDir()
	etcdFiles(t, path, walDir, "first")
	failing := unreadable{System, filepath.Join(path, datadir.MemberName, datadir.FormatName)}
	if _, err := datadir.TakeOver(failing, path, walDir, func(d *datadir.Dir) error {
		write(t, filepath.Join(d.LogPath(), "wal-0000000000000001.log"), "first")
		return d.Opened()
	}); err == nil {
		t.Error("the takeover ignores the read error")
	}
	d, err := OpenDir(path, DirOptions{WALDir: walDir})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	const kept = "etcd-before"
	if !hasEtcdFiles(filepath.Join(path, kept), filepath.Join(walDir, kept), "first") {
		t.Error("the files of etcd were not moved aside")
	}
}

// failingAfterSwap fails the fsync of the last swap, and then no longer finds what was swapped out.
type failingAfterSwap struct {
	datadir.Files
	swapped *string
}

func (f failingAfterSwap) Swap(a, b string) error {
	err := f.Files.Swap(a, b)
	if err != nil || filepath.Base(a) != datadir.MemberName {
		return err
	}
	*f.swapped = a
	return errors.New("input/output error")
}

func (f failingAfterSwap) Exists(path string) bool {
	return path != filepath.Join(*f.swapped, "snap", "db") && f.Files.Exists(path)
}

func TestTakeOver_AFailedStatRemovesNoFilesOfEtcd(t *testing.T) {
	needsSwap(t)
	path := filepath.Join(t.TempDir(), "data")
	walDir := t.TempDir()
	etcdFiles(t, path, walDir, "first")
	var swapped string
	_, err := datadir.TakeOver(failingAfterSwap{System, &swapped}, path, walDir,
		func(d *datadir.Dir) error {
			write(t, filepath.Join(d.LogPath(), "wal-0000000000000001.log"), "first")
			return d.Opened()
		})
	if err == nil || !System.Exists(filepath.Join(swapped, "snap", "db")) {
		t.Errorf("etcd's database is gone from %q; the error is %v", swapped, err)
	}
}

// An interrupted takeover leaves a guard, which is not etcd's database even if it can't be read.
func TestTakeOver_UnreadableLeftoverIsNotMovedAside(t *testing.T) {
	needsSwap(t)
	path := filepath.Join(t.TempDir(), "data")
	etcdFiles(t, path, filepath.Join(path, "member/wal"), "first")
	guard := filepath.Join(path, "takeover.part", datadir.MemberName, "snap", "db")
	if err := os.MkdirAll(filepath.Dir(guard), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, guard, datadir.GuardText)
	_, err := datadir.TakeOver(unreadable{System, guard}, path, "",
		func(d *datadir.Dir) error { return d.Opened() })
	if err == nil || System.Exists(filepath.Join(path, "etcd-before")) {
		t.Errorf("the leftover passes for etcd's files; the error is %v", err)
	}
}
