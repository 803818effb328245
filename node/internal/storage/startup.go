package storage

import (
	"errors"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// start is what valueFiles knows of the member's start, until nothing of it is left in memory.
//
// A start applies the log after the last snapshot, and all its values are in memory then. Most of them
// were written long ago. So they go to files at once, and not after some seconds. Meanwhile the process
// gives back what they have taken, and what it took to read the log.
type start struct {
	// last is the last entry that the log had, and values the newest value when that was applied. Both are
	// 0 as long as they are not known.
	last, values uint64
	over         bool
}

// atStart is Outside for the snapshot that a start reads. A full disk keeps no member from
// starting: values stay in memory then.
func atStart(o statemachine.Outside) statemachine.Outside {
	o.Write, o.WriteAging = ifRoom(o.Write), ifRoom(o.WriteAging)
	return o
}

var markStartWithoutRoom = mark.Staged("a start finds no room for values, and keeps them in memory")

func ifRoom[T any](write func(T) ([]statemachine.Piece, error)) func(T) ([]statemachine.Piece, error) {
	return func(found T) ([]statemachine.Piece, error) {
		pieces, err := write(found)
		if errors.Is(err, port.ErrNoSpace) {
			markStartWithoutRoom.Hit()
			return nil, nil
		}
		return pieces, err
	}
}

// leavesMuch says whether a start under way leaves much more in memory than the member needs: most of
// the state is in files. Else memory is better kept. It will be wanted again, and to give back what
// lies between the small values would break up their large pages.
func (s *start) leavesMuch(machine *state.Machine) bool {
	size, _ := machine.Published().Sizes()
	return !s.over && machine.ValuesOutside() > size/2
}

// settle moves out what the start has brought, and ends it. It says whether it has begun to write.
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
	if memory := int64(v.env.Config().Limits.ValueMemory); v.allowed() && v.machine.ValuesInMemory() > memory/valuesFew {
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
