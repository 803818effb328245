package integrity

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/port"
)

// quickScrub multiplies Limits.ScrubBytes in a fast pass, which reads 40 MiB/s by default.
const quickScrub = 16

// valueScrubs rereads all values in the value files, as Scrubber does for the WAL and snapshots.
// It only has to read them: every failed read is reported to ValueRepair.
//
// Damage tends to be clustered. So any new damage starts a fast pass at once, and fast passes
// repeat until one finds nothing new.
type valueScrubs struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	views   *state.Views
	storage *storage.Storage
	mending *ValueRepair

	// suspects is set if damage was found since the last fast pass began.
	suspects bool
	// begun is set by the first tick that finds an applied entry.
	begun bool
	// next is when the next read is due.
	next port.Instant
	// slot is where the pass continues, or 0 between passes.
	slot    uint32
	quick   bool // this is a fast pass
	reading bool // a read is on the lane
}

var markQuickScrub = mark.Rare("all values are read at once, as one is damaged")

// Tick starts the next read if it is due.
func (s *valueScrubs) Tick(now port.Instant) {
	index, _ := s.env.Machine().Applied()
	if index == 0 || s.env.Err() != nil || s.env.Stopping() || s.reading {
		return
	}
	if !s.begun {
		s.begun = true
		s.next = now.Add(s.env.Config().ScrubInterval)
		s.suspects = s.lacksFiles() || s.suspects
	}
	if s.suspects && !s.quick {
		markQuickScrub.Hit()
		s.suspects = false
		s.quick = true
		s.slot = 0
		s.next = now
	}
	if now >= s.next && !s.mending.busy() {
		s.readOn()
	}
}

var markFilesLack = mark.Rare("a member starts with a file of values that is cut or missing")

// lacksFiles reports whether a value file is missing, or ends before a live value.
func (s *valueScrubs) lacksFiles() bool {
	machine := s.mending.machine
	for _, number := range machine.Files() {
		use := machine.FileUse(number)
		if use.Bytes > 0 && !s.storage.ValueFiles().Reaches(number, use.End) {
			markFilesLack.Hit()
			return true
		}
	}
	return false
}

// readOn verifies the next values on the lane. A pass first restores deleted files that are open.
func (s *valueScrubs) readOn() {
	view := s.views.AcquireView()
	files := s.storage.ValueFiles()
	slot := s.slot
	bytes := int64(s.env.Config().Limits.ScrubBytes)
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
		slot, _ = view.CheckValues(slot, bytes) // errors reach ValueRepair.ReportDamage
	}, func() {
		view.Release()
		for _, file := range rescued {
			s.env.Log(port.Error, "a value file was deleted by another process; restored it from "+
				"the open file descriptor", "file", file)
		}
		if err != nil {
			s.env.Log(port.Error, "failed to verify that all value files exist; save a snapshot "+
				"before you stop the member", "error", err)
		}
		s.reading = false
		s.slot = slot
		switch {
		case slot == 0:
			s.quick = false
			s.next = s.env.Now().Add(s.env.Config().ScrubInterval)
		case !s.quick:
			s.next = s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		}
	})
}
