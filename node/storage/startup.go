package storage

import (
	"errors"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine/store"
)

// startupState is the state of valueFiles while the values that were replayed at startup are in
// memory.
//
// A restart applies the WAL after the latest snapshot, which loads all its values into memory. Most
// of them are old, so they move to files at once, and not after ValueResidency. Meanwhile the
// process returns the memory that they and the reading of the WAL have taken.
type startupState struct {
	// lastIndex is the index of the last entry in the WAL at startup, or 0 until it is known.
	lastIndex uint64
	// lastValue is the newest value when that entry was applied, or 0 until it is known.
	lastValue uint64
	done      bool
}

// holdsExcessMemory reports whether startup is in progress and holds much more memory than the
// member needs, because most of the state is in files. Otherwise the memory is better kept: it will
// be needed again, and returning the gaps between small values would split their huge pages.
func (s *startupState) holdsExcessMemory(machine *state.Machine) bool {
	size, _ := machine.Published().Sizes()
	return !s.done && machine.ExternalValues() > size/2
}

// moveReplayed moves the replayed values to files, and ends the startup phase when none is left. It
// reports whether it has begun a write.
func (v *valueFiles) moveReplayed(applied uint64) (started bool) {
	s := &v.startup
	if s.lastIndex == 0 {
		s.lastIndex = v.log.LastIndex()
	}
	if applied < s.lastIndex || v.busy || v.env.Stopping() || v.env.Err() != nil {
		return false
	}
	if s.lastValue == 0 {
		s.lastValue = v.machine.LastValue()
	}
	memory := int64(v.env.Config().Limits.ValueMemory)
	if v.allowed() && v.machine.ValuesInMemory() > memory/residentDivisor {
		if v.env.Now() < v.retryAt {
			return false
		}
		found := v.machine.UnwrittenUpTo(s.lastValue, max(memory, int64(valueBatchBytes.Get())))
		if len(found) > 0 {
			v.moveToFile(found)
			return true
		}
	}
	s.done = true
	return false
}

// forStartup adapts o for the snapshot that is loaded at startup. A full disk must not prevent a
// start, so values that cannot be written stay in memory.
func forStartup(o store.External) store.External {
	o.Write = ignoreNoSpace(o.Write)
	o.WriteAging = ignoreNoSpace(o.WriteAging)
	return o
}

var markStartupNoSpace = mark.Staged(
	"startup finds no disk space for values, and keeps them in memory")

// ignoreNoSpace wraps write so that it writes nothing, and succeeds, if the disk is full.
func ignoreNoSpace[T any](
	write func(T) ([]store.Extent, error),
) func(T) ([]store.Extent, error) {
	return func(found T) ([]store.Extent, error) {
		pieces, err := write(found)
		if errors.Is(err, port.ErrNoSpace) {
			markStartupNoSpace.Hit()
			return nil, nil
		}
		return pieces, err
	}
}
