package node

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Lately is a revision of some minutes ago: what was written after it is recent.
type Lately struct {
	Revision int64
	For      time.Duration // for how long it is past; 0: nothing is known yet
}

const (
	latelyEvery = 10 * time.Second
	latelyNotes = 30 // five minutes
)

// revisionSampler notes the revision now and then, so that it is known once somebody asks what is written much.
type revisionSampler struct {
	env *core.Env
	core.NopTask
	notes []latelyNote // oldest first
	told  Lately
}

type latelyNote struct {
	revision int64
	at       port.Instant
}

func (l *revisionSampler) Tick(now port.Instant) {
	if last := len(l.notes) - 1; last >= 0 && now.Sub(l.notes[last].at) < latelyEvery {
		return
	}
	if len(l.notes) > latelyNotes {
		l.notes = slices.Delete(l.notes, 0, 1)
	}
	l.notes = append(l.notes, latelyNote{l.env.Machine().Revision(), now})
	l.told = Lately{l.notes[0].revision, now.Sub(l.notes[0].at)}
}
