package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/disk/disktest"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// An exchange is cut off at each of its steps. Who opens the directory then finds the new data, whole, and the old data is kept.
func TestExchange_IsFinishedWhereverItIsCutOff(t *testing.T) {
	defer func() { renamePath = os.Rename }()
	const segment = "wal-0000000000000001.log"
	for _, place := range []struct{ name, log, kept, notes string }{
		{"inside", "data/member/wal", "data/old/member/wal", "member"},
		{"inside, of an earlier build", "data/member/wal", "data/old/member/wal", "."},
		{"outside", "apart/wal", "apart/old/wal", "member"},
		{"outside, as with etcd", "apart", "apart/old", "member"},
	} {
		t.Run(place.name, func(t *testing.T) {
			done := false
			for step := 0; !done; step++ {
				root := t.TempDir()
				at := func(path string) string { return filepath.Join(root, path) }
				o := DirOptions{}
				if strings.HasPrefix(place.name, "outside") {
					o.WALDir = at("apart")
				}
				if place.notes == "." {
					write(t, at("data/FORMAT"), "detcd data directory\nformat 1\nwal inside\nwal-dir \"\"\nlived false\n")
				}
				if err := mustOpenDir(t, at("data"), o).Close(); err != nil {
					t.Fatal(err)
				}
				write(t, at(filepath.Join("data", place.notes, "IDENTITY")), "old")
				write(t, at("data/member/snapshot/a"), "old")
				write(t, at(filepath.Join(place.log, segment)), "old")
				d := mustOpenDir(t, at("data"), o)
				fresh, err := d.Staging(true)
				if err != nil {
					t.Fatal(err)
				}
				write(t, filepath.Join(fresh.Notes, "IDENTITY"), "new")
				write(t, filepath.Join(fresh.Snapshots, "b"), "new")
				write(t, filepath.Join(fresh.Log, segment), "new")
				left := step
				cut := errors.New("cut off")
				renamePath = func(from, to string) error {
					if left--; left < 0 {
						return cut
					}
					return os.Rename(from, to)
				}
				_, err = d.Exchange("old")
				if done = err == nil; !done && !errors.Is(err, cut) {
					t.Fatal(err)
				}
				renamePath = os.Rename
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				d = mustOpenDir(t, at("data"), o)
				for path, want := range map[string]string{
					filepath.Join(d.Notes(), "IDENTITY"): "new", filepath.Join(d.Snapshots().Dir(), "b"): "new", filepath.Join(d.WAL().Dir(), segment): "new",
					at("data/old/member/IDENTITY"): "old", at("data/old/member/snapshot/a"): "old", at(filepath.Join(place.kept, segment)): "old",
					at("data/old/member/snap"): guardText,
				} {
					got, err := os.ReadFile(path)
					if text, _, _ := strings.Cut(string(got), "checksum "); text != want {
						t.Errorf("cut off before step %d: %s holds %q (%v), want %q", step, path, got, err, want)
					}
				}
				refusesEtcd(t, at("data"))
				for path := range disktest.Tree(t, root) {
					if strings.Contains(path, exchangeName) {
						t.Errorf("cut off before step %d: %s is left", step, path)
					}
				}
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestExchange_OfAnEarlierBuildIsFinished(t *testing.T) {
	path := t.TempDir()
	for name, text := range map[string]string{
		"FORMAT":                     "detcd data directory\nformat 1\nwal inside\n",
		"IDENTITY":                   "old",
		"member/wal/" + oneSegment:   "old",
		"exchange/IDENTITY":          "new",
		"exchange/wal/" + oneSegment: "new",
		"exchange/READY":             "old data \"old\"\nwal-dir \"\"\n",
	} {
		write(t, filepath.Join(path, name), text)
	}
	d := mustOpenDir(t, path, DirOptions{})
	defer d.Close()
	for name, want := range map[string]string{
		"IDENTITY": "new", "member/wal/" + oneSegment: "new",
		"old/IDENTITY": "old", "old/member/wal/" + oneSegment: "old",
	} {
		if !holdsText(filepath.Join(path, name), want) {
			t.Errorf("%s lacks the %s data", name, want)
		}
	}
}

// A repair that is cut off after its exchange makes another one, under the same name.
func TestExchange_KeepsEachOldData(t *testing.T) {
	path := t.TempDir()
	for _, kept := range []string{"old", "old-2"} {
		d := mustOpenDir(t, path, DirOptions{})
		write(t, filepath.Join(path, "member/snapshot/a"), kept)
		if _, err := d.Staging(false); err != nil {
			t.Fatal(err)
		}
		_, err := d.Exchange("old")
		got, unread := os.ReadFile(filepath.Join(path, kept, "member/snapshot/a"))
		if err = errors.Join(err, unread, d.Close()); err != nil || string(got) != kept {
			t.Fatalf("%s holds %q: %v", kept, got, err)
		}
	}
}

// New data that is not whole is no exchange: the old data stays.
func TestFresh_IsRemovedByTheNextOne(t *testing.T) {
	path := t.TempDir()
	d := mustOpenDir(t, path, DirOptions{})
	fresh, err := d.Staging(true)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(fresh.Log, "wal-0000000000000001.log"), "half")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = mustOpenDir(t, path, DirOptions{})
	defer d.Close()
	if holdsLog(d.WAL().Dir()) {
		t.Error("half of the new data is in place")
	}
	if fresh, err = d.Staging(true); err != nil || holdsLog(fresh.Log) {
		t.Errorf("error %v, or something is left of an earlier attempt", err)
	}
}
