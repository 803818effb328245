package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/disk/disktest"
)

const oneSegment = "wal-0000000000000001.log"

// lived makes the directory of a member that has lived, and returns its path.
func lived(t *testing.T, path, walDir string) string {
	t.Helper()
	d := mustOpenDir(t, path, DirOptions{WALDir: walDir})
	write(t, filepath.Join(d.WAL().Dir(), oneSegment), "log")
	write(t, filepath.Join(d.Snapshots().Dir(), "reach"), "reach")
	if err := errors.Join(WriteNote(filepath.Join(d.Notes(), "IDENTITY"), "who\n"), d.Opened(), d.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

// refusesEtcd does what each start of etcd (3.4 to 3.7) does before it touches any data: it makes
// the directory member/snap, and opens its database there. It ends where it can't.
func refusesEtcd(t *testing.T, path string) {
	t.Helper()
	snap := filepath.Join(path, "member", "snap")
	if os.MkdirAll(snap, 0o700) == nil && !holdsText(filepath.Join(snap, "db"), guardText) {
		t.Errorf("etcd starts on %s", path)
	}
}

func TestOpenDir_KeepsEtcdAway(t *testing.T) {
	made := filepath.Join(t.TempDir(), "made")
	if err := MakeDir(made, func(*Dir) error { return nil }); err != nil {
		t.Fatal(err)
	}
	refusesEtcd(t, made)
	for _, path := range []string{filepath.Join(t.TempDir(), "new"), disktest.DataDir(t, disktest.Early), disktest.DataDir(t, disktest.Users)} {
		if err := mustOpenDir(t, path, DirOptions{}).Close(); err != nil {
			t.Fatal(err)
		}
		refusesEtcd(t, path)
		if err := os.RemoveAll(filepath.Join(path, "member", "snap")); err != nil {
			t.Fatal(err)
		}
		if err := mustOpenDir(t, path, DirOptions{}).Close(); err != nil {
			t.Fatal(err)
		}
		refusesEtcd(t, path)
	}
}

// Each start of etcd removes its --wal-dir, unless something in there is called *.wal.
func TestOpenDir_KeepsEtcdAwayFromALogOfItsOwnPlace(t *testing.T) {
	walDir := filepath.Join(t.TempDir(), "wal")
	path := lived(t, filepath.Join(t.TempDir(), "data"), walDir)
	for range 2 {
		if found, _ := filepath.Glob(filepath.Join(walDir, "*.wal")); len(found) != 2 {
			t.Fatalf("%q keep etcd and older builds away, want one file for each", found)
		}
		if err := os.Remove(filepath.Join(walDir, guardName)); err != nil {
			t.Fatal(err)
		}
		if err := mustOpenDir(t, path, DirOptions{WALDir: walDir}).Close(); err != nil {
			t.Fatal(err)
		}
	}
	// The other way round, detcd leaves etcd's log as it is.
	stock := t.TempDir()
	write(t, filepath.Join(stock, "0000000000000000-0000000000000000.wal"), "etcd's")
	if _, err := OpenDir(filepath.Join(t.TempDir(), "new"), DirOptions{WALDir: stock}); !errors.Is(err, ErrStockEtcd) {
		t.Errorf("with a log of etcd: error %v", err)
	}
	if left, err := os.ReadDir(stock); err != nil || len(left) != 1 {
		t.Errorf("it now holds %v, error %v", left, err)
	}
}

// Whoever removes member/ has a new member, and whoever moves one there has that one, whatever lies
// beside it.
func TestOpenDir_TheMemberIsWhatLiesInMember(t *testing.T) {
	finds := func(path, walDir, what string, began, lived, log bool) {
		t.Helper()
		d := mustOpenDir(t, path, DirOptions{WALDir: walDir})
		if d.Existed() != began || d.HasRun() != lived || holdsLog(d.WAL().Dir()) != log {
			t.Errorf("%s: began %v, lived %v, log %v; want %v, %v, %v", what, d.Existed(), d.HasRun(), holdsLog(d.WAL().Dir()), began, lived, log)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(path ...string) {
		t.Helper()
		if err := os.RemoveAll(filepath.Join(path...)); err != nil {
			t.Fatal(err)
		}
	}
	for _, build := range []string{"", disktest.Early, disktest.Users} {
		used := func() string {
			if build == "" {
				return lived(t, t.TempDir(), "")
			}
			return disktest.DataDir(t, build)
		}
		name := fmt.Sprintf("build %q", build)
		path := used()
		write(t, filepath.Join(path, "lost+found", "x"), "")
		remove(path, "member")
		finds(path, "", name+", member/ removed", false, false, false)
		finds(path, "", name+", member/ removed, second start", true, false, false)

		// Moved to where another one was, and to where there was none.
		for _, to := range []string{used(), t.TempDir()} {
			from := lived(t, t.TempDir(), "")
			remove(to, "member")
			move(t, filepath.Join(from, "member"), filepath.Join(to, "member"))
			finds(to, "", name+", another member/", true, true, true)
			if text, err := os.ReadFile(filepath.Join(FindNotes(to), "IDENTITY")); err != nil || !strings.HasPrefix(string(text), "who\n") {
				t.Errorf("%s, another member/: it is %q, error %v", name, text, err)
			}
			if exists(filepath.Join(to, "IDENTITY")) {
				t.Errorf("%s, another member/: the former one's notes are still beside it", name)
			}
		}
		// Nothing but member/ was copied.
		bare, from := t.TempDir(), used()
		move(t, filepath.Join(from, "member"), filepath.Join(bare, "member"))
		finds(bare, "", name+", only member/", true, true, true)

		path = used()
		remove(path, "member", "wal")
		finds(path, "", name+", the log removed", true, build != disktest.Early, false) // of an early one, only the identity tells that it has lived
	}

	// A log that is elsewhere is missed, also without member/.
	walDir := t.TempDir()
	path := lived(t, t.TempDir(), walDir)
	remove(path, "member")
	if _, err := OpenDir(path, DirOptions{}); !errors.Is(err, ErrWALPlace) || !strings.Contains(err.Error(), "--wal-dir="+walDir) {
		t.Errorf("without --wal-dir: %v", err)
	}
	remove(walDir, "wal")
	finds(path, walDir, "a log that is gone from its own directory", true, true, false)
}

// earlierBuildFinds does what an earlier build does with a directory: it looks for FORMAT and
// IDENTITY beside member/.
func earlierBuildFinds(path string) error {
	text, err := os.ReadFile(filepath.Join(path, "FORMAT"))
	if err != nil {
		return err
	}
	var number int
	var place string
	if _, err := fmt.Sscanf(string(text), "detcd data directory\nformat %d\nwal %s\n", &number, &place); err != nil {
		return err
	}
	if number != 1 {
		return errors.New("start the version that wrote it")
	}
	_, err = os.Stat(filepath.Join(path, "IDENTITY"))
	return err
}

// The notes of an earlier build stay where it looks for them, until they are gathered. Wherever
// that is cut off, this build finds all of them, and the earlier one finds them or refuses the
// directory.
func TestUpgrade_IsFinishedAfterAnyStep(t *testing.T) {
	defer func() { renameTmpFile, removePath = os.Rename, os.Remove }()
	cut := errors.New("cut off")
	for step, done := 0, false; !done; step++ {
		path := disktest.DataDir(t, disktest.Users)
		write(t, filepath.Join(path, "CORRUPT"), "member 1\nwhy\n")
		d := mustOpenDir(t, path, DirOptions{})
		if err := earlierBuildFinds(path); err != nil || !d.HasLegacyLayout() {
			t.Fatalf("before: %v", err)
		}
		left := step
		renameTmpFile = func(from, to string) error {
			if left--; left < 0 {
				return cut
			}
			return os.Rename(from, to)
		}
		removePath = func(path string) error {
			if left--; left < 0 {
				return cut
			}
			return os.Remove(path)
		}
		err := d.Upgrade()
		if done = err == nil; !done && !errors.Is(err, cut) {
			t.Fatal(err)
		}
		renameTmpFile, removePath = os.Rename, os.Remove
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if err := earlierBuildFinds(path); errors.Is(err, fs.ErrNotExist) {
			t.Errorf("cut off before step %d: an earlier build takes it for something else: %v", step, err)
		}
		d = mustOpenDir(t, path, DirOptions{})
		if err := d.Upgrade(); err != nil || d.HasLegacyLayout() || !d.HasRun() {
			t.Errorf("cut off before step %d: error %v, beside %v, lived %v", step, err, d.HasLegacyLayout(), d.HasRun())
		}
		for name, want := range map[string]string{"IDENTITY": "cluster cc5adfa55014e9f9\nmember 9c909e0fb5a33cf8\n", "CORRUPT": "member 1\nwhy\n"} {
			if text, err := ReadNote(filepath.Join(path, "member", name)); err != nil || text != want {
				t.Errorf("cut off before step %d: %s holds %q, error %v", step, name, text, err)
			}
			if exists(filepath.Join(path, name)) {
				t.Errorf("cut off before step %d: %s is still beside member/", step, name)
			}
		}
		if err := earlierBuildFinds(path); err == nil || err.Error() != "start the version that wrote it" {
			t.Errorf("cut off before step %d: an earlier build says %v", step, err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// FORMAT that was cut short is refused, and can be done without.
func TestOpenDir_NoticesThatFORMATWasCutShort(t *testing.T) {
	for _, build := range []string{"", disktest.Users} {
		path := ""
		if build == "" {
			path = lived(t, t.TempDir(), "")
		} else {
			path = disktest.DataDir(t, build)
		}
		file := filepath.Join(FindNotes(path), "FORMAT")
		whole, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for n := range whole {
			if build != "" && n == len("detcd data directory\nformat 1\nwal inside\n") {
				continue // a whole one of the earliest build
			}
			if err := os.WriteFile(file, whole[:n], 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := OpenDir(path, DirOptions{}); !errors.Is(err, ErrNote) && !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "remove this file") {
				t.Fatalf("build %q, cut at byte %d: %v", build, n, err)
			}
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		d := mustOpenDir(t, path, DirOptions{})
		if !d.HasRun() || !holdsLog(d.WAL().Dir()) || d.HasLegacyLayout() != (build != "") {
			t.Errorf("build %q, without it: lived %v, beside %v", build, d.HasRun(),
				d.HasLegacyLayout())
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMakeDir_LeavesAloneWhatIsNoMember(t *testing.T) {
	path := lived(t, t.TempDir(), "")
	empty := func(*Dir) error { return nil }
	if err := MakeDir(path, empty); !errors.Is(err, os.ErrExist) {
		t.Errorf("over a member: %v", err)
	}
	if err := os.RemoveAll(filepath.Join(path, "member")); err != nil {
		t.Fatal(err)
	}
	stranger := filepath.Join(path, "lost+found", "x")
	write(t, stranger, "stays")
	failed := errors.New("failed")
	if err := MakeDir(path, func(*Dir) error { return failed }); !errors.Is(err, failed) || exists(filepath.Join(path, "member")) || !exists(stranger) {
		t.Errorf("error %v, and it holds %v", err, disktest.Tree(t, path))
	}
	if err := MakeDir(path, func(d *Dir) error { return WriteNote(filepath.Join(d.Notes(), "IDENTITY"), "new\n") }); err != nil || !exists(stranger) || exists(filepath.Join(path, "member.part")) {
		t.Errorf("error %v, and it holds %v", err, disktest.Tree(t, path))
	}
	if text, err := ReadNote(filepath.Join(path, "member", "IDENTITY")); err != nil || text != "new\n" {
		t.Errorf("it holds %q, error %v", text, err)
	}
	fresh := filepath.Join(t.TempDir(), "a", "b")
	if err := MakeDir(fresh, func(*Dir) error { return failed }); !errors.Is(err, failed) || exists(fresh) {
		t.Errorf("error %v, and something is left", err)
	}
}
