package node

import (
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// RecentRevision is the revision of a few minutes ago. Later writes count as recent.
type RecentRevision struct {
	Revision int64
	For      time.Duration // its age, or 0 before the second sample
}

const (
	revisionSampleInterval = 10 * time.Second
)

var maxRevisionSamples = mark.NewThreshold("node.maxRevisionSamples", 1, 30) // five minutes

// revisionSampler records the revision periodically, for reports on frequently written keys.
type revisionSampler struct {
	env *core.Env
	core.NopTask
	samples []revisionSample // oldest first
	oldest  RecentRevision
}

type revisionSample struct {
	revision int64
	takenAt  port.Instant
}

func (s *revisionSampler) Tick(now port.Instant) {
	if last := len(s.samples) - 1; last >= 0 && now.Sub(s.samples[last].takenAt) < revisionSampleInterval {
		return
	}
	if len(s.samples) > maxRevisionSamples.Get() {
		s.samples = slices.Delete(s.samples, 0, 1)
	}
	s.samples = append(s.samples, revisionSample{s.env.Machine().Revision(), now})
	s.oldest = RecentRevision{s.samples[0].revision, now.Sub(s.samples[0].takenAt)}
}
