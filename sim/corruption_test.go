package sim

import (
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
)

// A disk that damages what was synced must be found out: the member refuses to start, and names the file, rather than serve something else.
// (Runs do this, too, see damages; here nobody expects it, so that it counts as a failure of the run.)
func TestBoot_RefusesADamagedLog(t *testing.T) {
	defer func(reader io.Reader) { rand.Reader = reader }(rand.Reader)
	for seed := uint64(1); seed <= 5; seed++ {
		r := &run{Run: scenario.New(setup.Draw(seed, fault.Rates()), nil, false)}
		fault.StartInitialMembers(r.Faults)
		scenario.Recover(r.Run, "after the bootstrap")
		r.Advance(r.World.Now()+fault.IdleAfter(r.Cluster), nil)
		if r.Failure != nil {
			t.Fatalf("seed %d: %+v", seed, r.Failure)
		}

		s := r.Present()[0]
		s.Crash(false)
		found, err := wal.Verify(s.Host.Disk("wal"))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		files := found.Segments
		// Past the segment's header, with synced records behind it.
		if !s.Host.Disk("wal").Corrupt(files[0], 300, 1) {
			t.Fatalf("seed %d: %s is too short", seed, files[0])
		}
		s.Start(false)
		if r.Failure == nil || r.Failure.Invariant != "recoverability" || !strings.Contains(r.Failure.Message, files[0]) {
			t.Errorf("seed %d: a member started from a damaged log, or did not say where it is damaged: %+v", seed, r.Failure)
		}
	}
}
