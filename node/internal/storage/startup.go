package storage

import (
	"errors"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// start is the state of valueFiles while the values that were replayed at startup are in memory.
//
// A restart applies the WAL after the latest snapshot, which loads all its values into memory. Most
// of them are old, so they move to files at once, and not after ValueResidency. Meanwhile the
// process returns the memory that they and the reading of the WAL have taken.
type start struct {
	// last is the index of the last entry in the WAL at startup, or 0 until it is known.
	last uint64
	// values is the newest value when that entry was applied, or 0 until it is known.
	values uint64
	over   bool
}

// leavesMuch reports whether startup is in progress and holds much more memory than the member
// needs, because most of the state is in files. Otherwise the memory is better kept: it will be
// needed again, and returning the gaps between small values would split their huge pages.
func (s *start) leavesMuch(machine *state.Machine) bool {
	size, _ := machine.Published().Sizes()
	return !s.over && machine.ValuesOutside() > size/2
}

// settle moves the replayed values to files, and ends the startup phase when none is left. It
// reports whether it has begun a write.
func (v *valueFiles) settle(applied uint64) (begun bool) {
	s := &v.start
	if s.last == 0 {
		s.last = v.writer.LastIndex()
	}
	if applied < s.last || v.busy || v.env.Stopping() || v.env.Err() != nil {
		return false
	}
	if s.values == 0 {
		s.values = v.machine.LastValue()
	}
	memory := int64(v.env.Config().Limits.ValueMemory)
	if v.allowed() && v.machine.ValuesInMemory() > memory/valuesFew {
		if v.env.Now() < v.tryAt {
			return false
		}
		if found := v.machine.UnwrittenUpTo(s.values, max(memory, valuesAtOnce)); len(found) > 0 {
			v.moveOut(found)
			return true
		}
	}
	s.over = true
	return false
}

// atStart adapts o for the snapshot that is loaded at startup. A full disk must not prevent a
// start, so values that cannot be written stay in memory.
func atStart(o statemachine.Outside) statemachine.Outside {
	o.Write = ifRoom(o.Write)
	o.WriteAging = ifRoom(o.WriteAging)
	return o
}

var markStartWithoutRoom = mark.Staged("a start finds no room for values, and keeps them in memory")

// ifRoom wraps write so that it writes nothing, and succeeds, if the disk is full.
func ifRoom[T any](
	write func(T) ([]statemachine.Piece, error),
) func(T) ([]statemachine.Piece, error) {
	return func(found T) ([]statemachine.Piece, error) {
		pieces, err := write(found)
		if errors.Is(err, port.ErrNoSpace) {
			markStartWithoutRoom.Hit()
			return nil, nil
		}
		return pieces, err
	}
}
