package wal

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

const scriptSteps = 30

// failer is what testing.TB and rapid.T share.
type failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// survive runs a script up to a crash at operation crashAt, then further lives, each crashing at a random early operation or
// ending in order, and then one that must work. It returns false once crashAt is beyond the script.
func survive(t failer, seed uint64, crashAt, sample int) bool {
	t.Helper()
	pick := randomly(seed)
	f := &life{acked: newModel()}
	d := world.NewDisk()
	chance := randomly(seed<<20 + uint64(crashAt)<<8 + uint64(sample))
	live := func(life, ops int, pick chooser, steps int) (crashed bool) {
		return d.CrashAt(ops, uint64(chance(1<<30)), func() {
			if err := f.run(d, pick, steps); err != nil {
				t.Fatalf("seed %d, crash at %d, sample %d, life %d: %v", seed, crashAt, sample, life, err)
			}
		})
	}
	if !live(0, crashAt, pick, scriptSteps) {
		return false
	}
	for life := 1; life <= 4; life++ {
		if chance(4) == 0 {
			d = d.Clone()
		} else {
			d = d.AfterPowerLoss(uint64(chance(1 << 30)))
		}
		next := 1 + chance(12) // most of these are in the repair
		if life == 4 {
			next = math.MaxInt
		}
		live(life, next, chance, 3)
	}
	return true
}

func TestCrash_AtEveryOperation(t *testing.T) {
	scripts, samples := uint64(suite.Size(1, 4)), suite.Size(4, 8)
	for seed := range scripts {
		crashAt := 1
		for survive(t, seed, crashAt, 0) {
			for sample := 1; sample < samples; sample++ {
				survive(t, seed, crashAt, sample)
			}
			crashAt++
		}
		if crashAt < 2*scriptSteps {
			t.Fatalf("seed %d: only %d operations", seed, crashAt)
		}
	}
}

func TestCrash_AtRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64Range(1000, 1<<40).Draw(t, "seed")
		survive(t, seed, rapid.IntRange(1, 3*scriptSteps).Draw(t, "crashAt"), rapid.IntRange(0, 1000).Draw(t, "sample"))
	})
}

// A failed operation ends the Log for good, and what was acknowledged before is there after a restart without a crash.
func TestFailure_IsFinal(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	broken := errors.New("input/output error")
	for _, failure := range []error{port.ErrNoSpace, broken} {
		for seed := range uint64(4) {
			failAt := 1
			for ; ; failAt++ {
				pick := randomly(seed)
				f := &life{acked: newModel()}
				d := world.NewDisk()
				d.FailAt, d.FailErr = failAt, failure
				err := f.run(d, pick, scriptSteps)
				if err == nil {
					break
				}
				if !errors.Is(err, failure) {
					t.Fatalf("seed %d, failure of operation %d: %v", seed, failAt, err)
				}
				d = d.Clone()
				if err := f.run(d, randomly(seed+uint64(failAt)), 5); err != nil {
					t.Fatalf("seed %d, after failure of operation %d: %v", seed, failAt, err)
				}
			}
			if failAt < 2*scriptSteps {
				t.Fatalf("seed %d: only %d operations", seed, failAt)
			}
		}
	}
}

// failsAtEach fails each operation of a piece of work on a disk, one at a time, and wants to be told of it.
func failsAtEach(t *testing.T, from *world.Disk, work func(d *world.Disk) error) {
	t.Helper()
	broken := errors.New("input/output error")
	for at := 1; ; at++ {
		d := from.Clone()
		d.FailAt, d.FailErr = at, broken
		err := work(d)
		if d.Ops < at {
			if err != nil || at < 3 {
				t.Errorf("%d operations, error %v", at-1, err)
			}
			return
		}
		if !errors.Is(err, broken) {
			t.Errorf("operation %d has failed, but the error is %v", at, err)
		}
	}
}

func TestOpen_SaysWhatFailed(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	must(t, l.Write(Batch{Entries: entries(1, 2, 1, "kept")}))
	copy(d.Content(segmentName(1))[l.offset:], "torn")
	failsAtEach(t, d, func(d *world.Disk) error {
		_, _, err := Open(d, testID, Options{SegmentBytes: 4096})
		return err
	})
}

func TestOpenWatermark_SaysWhatFailed(t *testing.T) {
	work := func(d *world.Disk) error {
		_, _, err := OpenWatermark(d, Watermark{Identity: testID, Seq: 1})
		return err
	}
	d := world.NewDisk()
	d.Put(watermarkTemp, []byte("left over"))
	failsAtEach(t, d, work)
	must(t, work(d))
	failsAtEach(t, d, work)
}

func TestFailure_LaterCallsReturnIt(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	must(t, l.Write(Batch{Entries: entries(1, 1, 1, "a")}))
	d.FailAt = d.Ops + 2 // the sync
	err := l.Write(Batch{Entries: entries(2, 1, 1, "b")})
	if !errors.Is(err, port.ErrNoSpace) {
		t.Fatalf("write: %v", err)
	}
	ops := d.Ops
	for what, again := range map[string]error{
		"write": l.Write(Batch{Entries: entries(2, 1, 1, "b")}), "settle": l.Settle(), "release": l.Release(1),
	} {
		if again != err {
			t.Errorf("%s: %v", what, again)
		}
	}
	if d.Ops != ops {
		t.Error("the disk was touched after the failure")
	}
}

// What Open returns has been seen, so it must be durable even if it was in memory only when the process died.
func TestOpen_MakesDurableWhatItReturns(t *testing.T) {
	for seed := range uint64(600) {
		d := world.NewDisk()
		l, _ := mustOpen(t, d, Options{SegmentBytes: 64 << 10})
		must(t, l.Write(Batch{Entries: entries(1, 2, 1, "a")}))
		b := Batch{Entries: entries(3, 4, 1, fmt.Sprint(make([]byte, 300)))}
		if !d.CrashAt(2, seed, func() { must(t, l.Write(b)) }) { // the sync: all written, nothing durable
			t.Fatal("the write has no second operation")
		}
		d = d.Clone()
		_, first := mustOpen(t, d, Options{})
		if len(first.Entries) != 6 {
			t.Fatalf("recovered %s", show(first))
		}
		_, second := mustOpen(t, d.AfterPowerLoss(seed), Options{})
		if show(second) != show(first) || second.Incarnation <= first.Incarnation {
			t.Fatalf("seed %d: first %s (%d)\nthen %s (%d)", seed, show(first), first.Incarnation, show(second), second.Incarnation)
		}
	}
}
