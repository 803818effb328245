package entrytimes

import (
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/world"
)

func at(seconds int64) time.Time { return time.Unix(seconds, 5) }

func note(t *testing.T, d *world.Disk, chapter uint64, marks ...Mark) {
	t.Helper()
	if err := Append(d, chapter, marks); err != nil {
		t.Fatal(err)
	}
}

func equal(a, b []Mark) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Index != b[i].Index || !a[i].At.Equal(b[i].At) {
			return false
		}
	}
	return true
}

func TestNotes_AreReadBack(t *testing.T) {
	d := world.NewDisk()
	want := []Mark{{1, at(100)}, {5, at(101)}, {6, at(102)}, {20, at(103)}, {300, at(104)}}
	note(t, d, 0, want[:2]...)
	note(t, d, 0, want[2])
	note(t, d, 16, want[3])
	note(t, d, 256, want[4])
	got, err := Read(d)
	if err != nil || !equal(got, want) {
		t.Fatalf("%v, error %v", got, err)
	}
	if m, ok, err := First(d, 0); err != nil || !ok || !equal([]Mark{m}, want[:1]) {
		t.Errorf("it began with %v, %t, error %v", m, ok, err)
	}
	if _, ok, err := First(d, 17); ok || err != nil {
		t.Errorf("there is no such chapter: %t, error %v", ok, err)
	}
	if err := RemoveBefore(d, 256); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(d); err != nil || !equal(got, want[4:]) {
		t.Errorf("after the older ones have gone: %v, error %v", got, err)
	}
}

// Marks from just before a snapshot may stand in its file, as they are written later. The snapshot is no older for that.
func TestBegan_PassesOverMarksOfEarlierEntries(t *testing.T) {
	d := world.NewDisk()
	note(t, d, 38, Mark{22, at(1)}, Mark{34, at(2)}, Mark{40, at(3)})
	if m, ok, err := First(d, 38); err != nil || !ok || m.Index != 40 {
		t.Errorf("it began with %v, %t, error %v", m, ok, err)
	}
	note(t, d, 99, Mark{70, at(4)})
	if m, ok, err := First(d, 99); ok || err != nil {
		t.Errorf("nobody knows when it began: %v, error %v", m, err)
	}
}

// A torn mark is written over, and a damaged one passed over.
func TestNotes_Damaged(t *testing.T) {
	d := world.NewDisk()
	note(t, d, 0, Mark{1, at(1)}, Mark{2, at(2)}, Mark{3, at(3)})
	f, err := open(d, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("torn"), 3*markBytes); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, markBytes+9); err != nil {
		t.Fatal(err)
	}
	note(t, d, 0, Mark{4, at(4)})
	if got, err := Read(d); err != nil || !equal(got, []Mark{{1, at(1)}, {3, at(3)}, {4, at(4)}}) {
		t.Errorf("%v, error %v", got, err)
	}
}

func TestAt(t *testing.T) {
	marks := []Mark{{1, at(10)}, {2, at(20)}, {3, at(15)}, {4, at(30)}} // the clock was set back after the second
	for second, want := range map[int64]uint64{9: 0, 10: 1, 14: 1, 15: 3, 25: 3, 30: 4, 99: 4} {
		if m, ok := At(marks, at(second)); ok != (want > 0) || m.Index != want {
			t.Errorf("second %d: %v, %t, want entry %d", second, m, ok, want)
		}
	}
}

func TestRename_SurvivesACrashAtEveryStep(t *testing.T) {
	want := []Mark{{1, at(1)}, {20, at(2)}, {21, at(3)}, {40, at(4)}}
	for step, crashed := 1, true; crashed; step++ {
		d := world.NewDisk()
		note(t, d, 0, want[0])
		note(t, d, 16, want[1])
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
		}
		for _, index := range []uint64{0, 16} {
			must(d.Rename(fileName(index), oldFileName(index)))
		}
		must(d.SyncDir())
		crashed = d.CrashAt(step, 0, func() { must(Rename(d)) })
		for seed := range uint64(10) {
			left := d.AfterPowerLoss(seed)
			must(Append(left, 16, want[2:3]))
			must(Append(left, 32, want[3:]))
			if got, err := Read(left); err != nil || !equal(got, want) {
				t.Fatalf("step %d: marks %v, error %v", step, got, err)
			}
			must(RemoveBefore(left, 16))
			must(Rename(left))
			if names, _ := left.List(); !slices.Equal(names, []string{fileName(16), fileName(32)}) {
				t.Fatalf("step %d: files %v", step, names)
			}
		}
	}
}
