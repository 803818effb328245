package integrity

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage"
)

// fastScrubFactor multiplies Limits.ScrubBytes in a fast pass, which reads 40 MiB/s by default.
const fastScrubFactor = 16

// valueScrubber rereads all values in the value files, as Scrubber does for the WAL and snapshots.
// It only has to read them: every failed read is reported to ValueRepair.
//
// Damage tends to be clustered. So any new damage starts a fast pass at once, and fast passes
// repeat until one finds nothing new.
type valueScrubber struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	views   *state.Views
	storage *storage.Storage
	repair  *ValueRepair

	// newDamage is set if damage was found since the last fast pass began.
	newDamage bool
	// started is set by the first tick that finds an applied entry.
	started bool
	// nextAt is when the next read is due.
	nextAt port.Instant
	// slot is where the pass continues, or 0 between passes.
	slot    uint32
	fast    bool // this is a fast pass
	reading bool // a read is on the lane
	// verifies is the first file that this pass does not cover, or 0 once it has met damage.
	// verifiedBelow is that of the last complete pass without damage.
	verifies, verifiedBelow uint32
}

var markFastScrub = mark.Rare("a damaged value starts a fast scrub of all values")

// Tick starts the next read if it is due.
func (s *valueScrubber) Tick(now port.Instant) {
	index, _ := s.env.Machine().Applied()
	if index == 0 || s.env.Err() != nil || s.env.Stopping() || s.reading {
		return
	}
	if !s.started {
		s.started = true
		s.nextAt = now.Add(s.env.Config().ScrubInterval)
		s.newDamage = s.hasIncompleteFile() || s.newDamage
	}
	if s.newDamage && !s.fast {
		markFastScrub.Hit()
		s.newDamage = false
		s.fast = true
		s.slot = 0
		s.nextAt = now
	}
	if now >= s.nextAt && !s.repair.busy() {
		s.readNext()
	}
}

var markFileIncomplete = mark.Rare("a member starts with a truncated or missing value file")

// hasIncompleteFile reports whether a value file is missing, or ends before a live value.
func (s *valueScrubber) hasIncompleteFile() bool {
	machine := s.repair.machine
	for _, number := range machine.Files() {
		use := machine.FileUse(number)
		if use.Bytes > 0 && !s.storage.ValueFiles().HasSize(number, use.End) {
			markFileIncomplete.Hit()
			return true
		}
	}
	return false
}

// readNext verifies the next values on the lane. A pass first restores deleted files that are open.
func (s *valueScrubber) readNext() {
	view := s.views.AcquireView()
	files := s.storage.ValueFiles()
	slot := s.slot
	bytes := scrubStep(s.env.Config(), s.env.Machine().ValuesInFiles())
	if s.fast {
		bytes = fastScrubFactor * int64(s.env.Config().Limits.ScrubBytes)
	}
	if slot == 0 {
		s.verifies = s.storage.Transfers().FirstOpenFile()
	}
	var rescued []string
	var err, damage error
	s.reading = true
	s.ports.ScrubLane.Run(func() {
		if slot == 0 {
			rescued, err = files.Rescue()
		}
		slot, damage = view.CheckValues(slot, bytes) // it also reaches ValueRepair.ReportDamage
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
		if damage != nil {
			s.verifies = 0
		}
		switch {
		case slot == 0:
			s.verifiedBelow = max(s.verifiedBelow, s.verifies)
			s.fast = false
			s.nextAt = s.env.Now().Add(s.env.Config().ScrubInterval)
		case !s.fast:
			s.nextAt = s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		}
	})
}
