package quota

import (
	"testing"

	"github.com/detcd/detcd/node/core"
)

func allSituations(yield func(situation) bool) {
	const levels = core.Exhausted + 1
	for memory := range core.Exhausted {
		for pair := range levels * levels {
			for p := range joined + 1 {
				for _, ownAlarm := range []bool{false, true} {
					quorum := core.Quorum{Space: pair / levels}
					s := situation{memory, pair % levels, quorum, p, ownAlarm, false, false}
					if !yield(s) {
						return
					}
					if s.smallSegmentsFit = true; s.disk == core.Exhausted && !yield(s) {
						return
					}
				}
			}
		}
	}
}

func TestPolicy_EveryAlarmCanClear(t *testing.T) {
	for s := range allSituations {
		if s.ownAlarm && s.policy().full {
			t.Errorf("%+v: it would never apply the entries that free space", s)
		}
		freed := s
		freed.memory, freed.disk, freed.smallSegmentsFit = core.Enough, core.Enough, false
		if p := freed.policy(); p.alarm != mayClear || p.full {
			t.Errorf("%+v has space, but %+v", freed, p)
		}
	}
}

// A quorum's level is unknown only before a leader is heard. A stale member that the quorum needs
// takes the entries up to its first request, as nothing new commits until it has them.
func TestPolicy_NoMemberTakesDataWithoutRoom(t *testing.T) {
	for s := range allSituations {
		p := s.policy()
		lacksRoom := s.memory == core.Low || s.disk == core.Exhausted && !s.smallSegmentsFit
		alarmed := p.alarm == raise || p.alarm == keep && s.ownAlarm
		noNewData := s.quorum.Space == core.Unknown ||
			s.quorum.Space == core.Exhausted && s.phase == stale
		// Without its alarm, the next situation decides.
		clearing := s.ownAlarm && p.alarm == mayClear
		if lacksRoom && !p.full && !alarmed && !noNewData && !clearing {
			t.Errorf("%+v: %+v", s, p)
		}
		if s.ownAlarm = false; clearing && lacksRoom && !s.policy().full {
			t.Errorf("%+v: it has cleared its alarm, and takes data", s)
		}
	}
}

func TestPolicy_OnlyANeededMemberStopsTheOthers(t *testing.T) {
	for s := range allSituations {
		p := s.policy()
		if p.full && !s.quorum.NotExhausted() {
			t.Errorf("%+v: the quorum needs it, but %+v", s, p)
		}
		spare := s.phase != joined && s.quorum.NotExhausted() ||
			s.memory != core.Low && s.quorum.Space == core.Enough
		if p.alarm == raise && (spare || s.phase == stale) {
			t.Errorf("%+v: it blocks writes: %+v", s, p)
		}
	}
}
