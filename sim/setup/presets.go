package setup

import (
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/world/prng"
)

// preset turns the setup of a whole run into that of a focused one. It keeps the features that the
// seed has drawn, so that they meet the stressed subsystem.
type preset struct {
	// suits reports whether a drawn setup has the features that the kind needs.
	suits func(*Setup) bool
	// small keeps the drawn clusters at three members or fewer.
	small bool
	// always is injected in every run. A run also has one to three of the others.
	always, others []string
	// tune makes the subsystem's rare paths common.
	tune func(*Setup, *prng.Source)
}

var presets = map[string]preset{
	KindDisk: {
		suits:  func(*Setup) bool { return true },
		small:  true,
		always: []string{"failing sites"},
		others: []string{"broken transfer", "broken transfer", "crash", "blackout", "bad disk",
			"failed sync", "crammed", "hang", "slow WAL", "rot", "unreadable", "misdirect",
			"io errors", "memory limit", "restart"},
		tune: func(s *Setup, rng *prng.Source) {
			s.useSmallFiles(rng, 800)
			if rng.Permille(500) {
				s.Node.ScrubInterval = rng.Duration(100*time.Millisecond, 2*time.Second)
			}
		},
	},
	KindCatchUp: {
		suits:  func(s *Setup) bool { return s.Members >= 3 },
		always: []string{"broken transfer"},
		others: []string{"crash", "partition", "pause", "storm",
			"limp", "slow disk", "hang", "crammed", "depose", "noise", "echo", "usurper",
			"lost acknowledgement", "second vote", "lost vote", "upheaval", "malformed"},
		tune: func(s *Setup, rng *prng.Source) {
			s.useSmallFiles(rng, 500)
			// Otherwise the WAL is kept for as long as it is smaller than the state.
			s.TightDisks = s.Node.RetainLog.For == 0 && rng.Permille(800)
			if !s.Mix.Alarms {
				s.Load.ValueBytes = 800 << rng.Intn(3)
			}
			if rng.Permille(300) {
				s.Faults["memory limit"] = s.FaultPhase / 4 // a snapshot is then spooled
			}
		},
	},
	KindMembership: {
		suits: func(s *Setup) bool { return s.MembershipChangeInterval > 0 },
		others: []string{"death within a change", "death within a change", "crash", "restart",
			"partition", "wipe", "damage", "old copy", "hurry", "recovery flags", "depose",
			"second failure", "stray", "pause", "blackout", "broken transfer", "malformed"},
		tune: func(s *Setup, rng *prng.Source) {
			s.MembershipChangeInterval = s.FaultPhase / time.Duration(4+rng.Intn(12))
			s.Node.HealthyAfter /= 4
			if s.Node.RetainLog.For == 0 && prng.New(s.Seed, "wiped learners").Permille(250) {
				s.Faults["wiped learner"] = s.FaultPhase / 8
			}
			s.Node.PromoteLearners = rng.Permille(600)
			s.Load = LoadSetup{}
			s.MaxOps /= 2
			s.Think *= 2
		},
	},
	KindClients: {
		suits: func(s *Setup) bool { return s.HTTP2Calls.Lines > 0 || s.Rough.On && s.Seed%8 == 0 },
		others: []string{"restart", "restart", "hang", "partition", "pause", "depose", "crash",
			"slow disk", "bad disk", "doze"},
		tune: func(s *Setup, rng *prng.Source) {
			s.Watchers++
			if rng.Permille(600) {
				s.Limits.LargeResponseBytes = int(rng.Between(300, 2000))
				s.Faults["shortage of memory"] = s.FaultPhase / 4
			}
		},
	},
	KindBackup: {
		suits:  func(s *Setup) bool { return s.Backups },
		always: []string{"bucket"},
		others: []string{"depose", "depose", "crash", "restart", "broken transfer", "partition",
			"failing sites", "hang", "wrong clock", "rot", "slow WAL"},
		tune: func(s *Setup, rng *prng.Source) {
			s.useSmallFiles(rng, 500)
			l := &s.Node.Limits
			l.UploadInterval = rng.Duration(s.FaultPhase/30, s.FaultPhase/8)
			l.SurveyInterval = rng.Duration(s.FaultPhase/6, s.FaultPhase)
			l.FullBackupInterval = rng.Duration(s.FaultPhase/4, s.FaultPhase)
			s.Node.BackupKeep = min(s.Node.BackupKeep, rng.Duration(time.Second, s.FaultPhase))
			// A tight disk keeps no WAL for the bucket, which excuses the gaps that follow.
			s.TightDisks = s.TightDisks && rng.Permille(250)
		},
	},
}

// features are those of which each run has one, however rare in whole runs.
var features = []func(*Setup) bool{
	func(s *Setup) bool { return s.Users },
	func(s *Setup) bool { return s.Mix.Alarms },
	func(s *Setup) bool { return s.Lockers+s.Candidates > 0 },
	func(s *Setup) bool { return s.Node.History != core.History{} },
	func(s *Setup) bool { return true },
	func(s *Setup) bool { return true },
}

// focusedRequests is how many requests the random clients of a focused run send, and its load too.
const focusedRequests = 120

func (p preset) draw(seed uint64, kind string, members int) Setup {
	rng := prng.New(seed, kind)
	s := draw(rng.Uint64(), kind, nil, members)
	meets := features[rng.Intn(len(features))]
	// Five members cost twice as much.
	costly := func() bool { return members == 0 && s.Members > 3 && (p.small || rng.Permille(500)) }
	for !p.suits(&s) || !meets(&s) || costly() {
		s = draw(rng.Uint64(), kind, nil, members)
	}
	s.shorten(rng)
	if kind != KindMembership {
		s.MembershipChangeInterval = 0
		s.GrowTo = 0
		s.LateStarts = false
		s.EarlyFaults = false
		s.OlderBuilds = s.OlderBuilds && rng.Permille(200)
	}
	if kind != KindBackup {
		s.Backups = s.Backups && rng.Permille(300)
	}
	if kind != KindDisk && kind != KindCatchUp || prng.New(seed, "backpressure").Permille(600) {
		s.Node.Limits.ValueBacklogBytes = 0 // a tiny limit would exempt slow requests
	}
	s.Seed = seed
	p.drawFaults(&s, rng)
	p.tune(&s, rng)
	return s
}

// shorten fits the workload into a few seconds. Idle time is cheap, so some runs stretch the same
// requests over a time in which the product's longer timeouts expire.
func (se *Setup) shorten(rng *prng.Source) {
	const ms = time.Millisecond
	se.FaultPhase = rng.Duration(4*time.Second, 6*time.Second) << rng.Weighted([]int{5, 3, 2})
	se.FaultSpeedup = int(30 * time.Second / se.FaultPhase)
	se.Clients = min(se.Clients, 3)
	se.MaxOps = 2 * focusedRequests
	se.Think = se.FaultPhase * time.Duration(se.Clients) / focusedRequests
	se.Timeout = min(se.Timeout, se.FaultPhase/2)
	se.Fair.MaxDelay = min(se.Fair.MaxDelay, rng.Duration(ms/2, 8*ms))
	se.MaxDiskLatency = se.MinDiskLatency + rng.Duration(0, ms)
	se.Node.CampaignAtStart = se.Node.CampaignAtStart || rng.Permille(700)
	if !se.Mix.Alarms {
		se.Node.AlarmQuota = 1 << 30 // only then may members watch their space
	}
	rate := int(focusedRequests*time.Second/se.FaultPhase) + 1
	se.Load = LoadSetup{Rate: rate, PeakRate: 2 * rate, Burst: 1 << rng.Intn(4), Keys: 10,
		ValueBytes: 100 << rng.Intn(5)}
	if se.Mix.Alarms {
		se.Load.ValueBytes = 200 // the operator deletes none of the load's keys
	}
}

// drawFaults replaces the run's faults. It keeps those that belong to a drawn feature.
func (p preset) drawFaults(s *Setup, rng *prng.Source) {
	drawn := s.Faults
	s.Faults = Rates{}
	for _, name := range []string{"way", "false alarm", "shortage of memory"} {
		if drawn[name] > 0 {
			s.Faults[name] = s.FaultPhase / 2
		}
	}
	for _, name := range p.always {
		s.Faults[name] = s.FaultPhase / time.Duration(3+rng.Intn(4))
	}
	for range 1 + rng.Intn(3) {
		s.Faults[p.others[rng.Intn(len(p.others))]] = s.FaultPhase / time.Duration(2+rng.Intn(3))
	}
	if rng.Permille(500) {
		s.Faults["ambush"] = s.FaultPhase / 4
	}
	if s.DialByAddress {
		delete(s.Faults, "stray") // see pickDialing
	}
	if s.Node.RetainLog.For > 0 {
		s.dropDestructiveFaults()
	}
}

// useSmallFiles makes snapshots and segments follow each other quickly, and the WAL too short for a
// lagging member. In a permille of runs, the values are in files.
func (se *Setup) useSmallFiles(rng *prng.Source, valueFiles int) {
	n, l := &se.Node, &se.Node.Limits
	n.SnapshotEntries = uint64(rng.Between(8, 30))
	n.SegmentBytes = rng.Between(4<<10, 8<<10)
	n.CatchUpEntries = uint64(rng.Between(1, 10))
	n.CatchUpBytes = rng.Between(1, 4<<10)
	n.RetainBytes = 1 << rng.Intn(16)
	n.ChunkBytes = int(rng.Between(1<<10, 3<<10))
	if rng.Permille(valueFiles) {
		l.ValuesFrom = 1 + rng.Intn(40)
		l.SmallFrom = min(l.SmallFrom, l.ValuesFrom)
		l.ValueMemory = 1 + rng.Intn(1000)
		l.ValueFileBytes = int(rng.Between(500, 3000))
	}
}
