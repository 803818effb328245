package fault

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

const invariantLowSpace = "a member knows whether it is short of space"

// memoryLimits makes members monitor their space, as in production, and briefly gives one a tiny
// memory limit. That member raises the NOSPACE alarm, and clears it when the limit is lifted.
type memoryLimits struct {
	*Injector
	limited        *cluster.Replica // nil if no member is limited
	rejectSnapshot bool             // the next received snapshot does not fit in memory
	// pinned is set if a reader has kept compacted versions at the limited member.
	pinned bool
}

// wasLimited records that a process has had a memory limit or a bounded disk.
type wasLimited bool

// snapshotRefusals counts the snapshots that have not fit beside a process's state.
type snapshotRefusals int

// spooledSnapshotExit lets a member restart only if a retry has lacked memory too.
var spooledSnapshotExit = cluster.AllowedExit{
	Exemption: skips.SpooledSnapshot.Name,
	Applies: func(s *cluster.Replica, err error, starting bool) bool {
		return !starting && errors.Is(err, core.ErrReopen) &&
			*cluster.Local[snapshotRefusals](s.Process) > 1
	},
}

func newMemoryLimits(in *Injector) actions {
	if in.Setup.Node.AlarmQuota == 0 {
		return actions{} // no alarm clears automatically
	}
	m := &memoryLimits{Injector: in}
	in.On.Wiring.Add(m.wire)
	in.On.TurnEnded.Add(func(p *cluster.Process) bool {
		limited := cluster.Local[wasLimited](p)
		if m.limited == p.Replica || p.Replica.Host.Disk("snap").Bounded() {
			*limited = true
		}
		if !bool(*limited) {
			if s := p.Member.Status(); s.NeedsSpaceAlarm || s.Health.Cause == node.DiskFull {
				in.Failf(invariantLowSpace, "%s reports low space, but has never had a limit",
					p.Replica.Name)
			}
		}
		if m.limited == p.Replica && !m.pinned {
			v := p.Member.AcquireView()
			m.pinned = v.PinnedBytes() > 0
			v.Release()
		}
		m.checkJoiner(p)
		return false
	})
	return actions{inject: m.inject, alwaysInPlan: true}
}

func (m *memoryLimits) wire(p *cluster.Process, ports *node.Ports) {
	lane := p.Replica.Host.LaneApart("space", m.Setup.MinDiskLatency, m.Setup.MaxDiskLatency)
	ports.Space = &quota.SpacePorts{Lane: lane, MemoryLimit: func() space.Limit {
		if m.limited == p.Replica {
			return space.Limit{Bytes: 128} // less than one key takes
		}
		return space.Limit{Bytes: space.Unbounded}
	}}
	ports.CheckSnapshotMemory = func(int64) error {
		refusals := cluster.Local[snapshotRefusals](p)
		// The faults of a focused run end before the retry, which must lack memory too.
		retry := *refusals == 1 && (!m.Healed || m.Setup.Kind != "")
		if m.rejectSnapshot && !m.Healed || retry {
			m.rejectSnapshot = false
			*refusals++
			return errors.New("the limit is too low")
		}
		return nil
	}
}

func (m *memoryLimits) inject(f *injection) bool {
	s, d := f.runningMember("who"), f.duration()
	if f.boolean("long", 300) { // so that the alarm must be kept, although the quota has space
		d = 6 * m.Setup.ElectionTimeout()
	}
	if s == nil || m.limited != nil {
		return false
	}
	m.Story.Highlight("%s is over its memory limit for %v", s.Name, d)
	p := s.Process
	m.rejectSnapshot = true
	// it checks no limit until then
	joined := !s.Unready() && (p.Published > 0 || !m.Setup.Publishing)
	m.limited, joined = s, joined && hasKeys(p) // an empty store fits into any limit
	m.Effects.Global("memory limit", func(on bool) {
		if !on {
			m.limited = nil
		}
	}).For(d)
	m.pinned = false
	m.Effects.After(d, func() {
		undisturbed := s.Process == p && !p.Failed && !s.Stopping && s.Host.FaultFree() > d
		if undisturbed && joined && d > 2*time.Second && hasKeys(p) &&
			!p.Member.Status().NeedsSpaceAlarm && !skips.EndedReaders.If(&m.Counts, m.pinned) {
			m.Failf(invariantLowSpace, "%s has had too little memory for %v, and does not report it", s.Name, d)
		}
	})
	return true
}

// overdrawnSince is since when a joining process should have stopped taking entries, or 0.
type overdrawnSince time.Duration

// checkJoiner fails if a member that has not joined keeps catching up beyond its memory limit,
// although all others are healthy, and no alarm bounds the data.
func (m *memoryLimits) checkJoiner(p *cluster.Process) {
	since, now := cluster.Local[overdrawnSince](p), m.World.Now()
	if m.limited != p.Replica || p.Published > 0 || !m.Setup.Publishing || !m.isSpareLaggard(p) {
		*since = 0
	} else if *since == 0 {
		*since = overdrawnSince(now)
	} else if d := now - time.Duration(*since); d > 2*time.Second &&
		p.Replica.Host.FaultFree() > d {
		m.Failf(invariantLowSpace, "%s has caught up for %v without the memory", p.Replica.Name, d)
	}
}

func (m *memoryLimits) isSpareLaggard(p *cluster.Process) bool {
	v := p.Member.AcquireView()
	defer v.Release()
	impaired := func(s *cluster.Replica) bool {
		return s != p.Replica && (s.Process == nil || s.Unready() ||
			s.Host.Disk("snap").Bounded() || s.Process.Member.Status().Health.Cause != node.Healthy)
	}
	return v.Keys() > 0 && len(v.Alarms()) == 0 && p.Member.Status().Health.Cause == node.Lagging &&
		len(m.Voters()) >= 3 && !slices.ContainsFunc(m.Voters(), impaired)
}

func hasKeys(p *cluster.Process) bool {
	v := p.Member.AcquireView()
	defer v.Release()
	return v.Keys() > 0
}

// injectMemoryShortage shrinks the memory budget of all members for a while, so that more calls
// wait.
func injectMemoryShortage(in *Injector, f *injection) bool {
	in.Story.Highlight("all members are short of memory")
	in.Effects.Global("shortage", func(on bool) { in.clients.MemoryShort = on }).For(f.duration())
	return true
}
