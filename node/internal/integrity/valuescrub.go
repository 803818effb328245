package integrity

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/port"
)

// valueScrubs read all values that lie in files again, as scrubs do with the log and the snapshots.
// Whoever reads a damaged value has it mended (mending.go), so reading is all that there is to do.
//
// Damage seldom comes alone. So when some is found, a quick pass begins at once, and such passes
// follow each other until one finds nothing new.
type valueScrubs struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	views   *state.Views
	storage *storage.Storage
	mending *ValueRepair
	// suspects: damage was found since the last quick pass began.
	suspects bool
	// begun: next is set. next is when to read on.
	begun bool
	next  port.Instant
	// slot is where the pass goes on; 0: there is none.
	slot           uint32
	quick, reading bool
}

// quickScrub is how many times as much a quick pass reads at once: 40 MiB a second by default.
const quickScrub = 16

var markQuickScrub = mark.Rare("all values are read at once, as one is damaged")

// Tick reads on.
func (s *valueScrubs) Tick(now port.Instant) {
	if index, _ := s.env.Machine().Applied(); index == 0 || s.env.Err() != nil || s.env.Stopping() || s.reading {
		return
	}
	if !s.begun {
		s.begun, s.next = true, now.Add(s.env.Config().ScrubInterval)
		s.suspects = s.lacksFiles() || s.suspects
	}
	if s.suspects && !s.quick {
		markQuickScrub.Hit()
		s.suspects, s.quick, s.slot, s.next = false, true, 0, now
	}
	if now >= s.next && !s.mending.busy() {
		s.readOn()
	}
}

var markFilesLack = mark.Rare("a member starts with a file of values that is cut or missing")

// lacksFiles says whether a file of values is missing, or ends before a value that is needed.
func (s *valueScrubs) lacksFiles() bool {
	machine := s.mending.machine
	for _, number := range machine.Files() {
		if use := machine.FileUse(number); use.Bytes > 0 && !s.storage.ValueFiles().Reaches(number, use.End) {
			markFilesLack.Hit()
			return true
		}
	}
	return false
}

// readOn reads some values in the background.
func (s *valueScrubs) readOn() {
	view, files, slot, bytes := s.views.AcquireView(), s.storage.ValueFiles(), s.slot, int64(s.env.Config().Limits.ScrubBytes)
	if s.quick {
		bytes *= quickScrub
	}
	var rescued []string
	var err error
	s.reading = true
	s.ports.ScrubLane.Run(func() {
		if slot == 0 {
			rescued, err = files.Rescue()
		}
		slot, _ = view.CheckValues(slot, bytes) // whoever mends is told
	}, func() {
		view.Release()
		for _, file := range rescued {
			s.env.Log(port.Error, "a value file was deleted by another process; restored it from the "+
				"open file descriptor", "file", file)
		}
		if err != nil {
			s.env.Log(port.Error, "failed to verify that all value files exist; save a snapshot "+
				"before you stop the member", "error", err)
		}
		switch s.reading, s.slot = false, slot; {
		case slot == 0:
			s.quick, s.next = false, s.env.Now().Add(s.env.Config().ScrubInterval)
		case !s.quick:
			s.next = s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		}
	})
}
