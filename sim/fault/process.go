package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/fault/effect"
)

// injectCrash kills a member's process, or cuts its host's power, which loses unsynced writes.
func injectCrash(in *Injector, f *injection) bool {
	powerLoss, mode, lateOp := f.boolean("power", 700), f.weighted("where", 2, 3, 5, 1), f.intn("far", 30)
	earlyOp, dirOp := f.weighted("near", 4, 4, 2, 1), f.weighted("named", 1, 4, 4, 2)
	s := f.runningMember("who")
	if s == nil {
		return false
	}
	doCrash := func() { crash(s, powerLoss, "") }
	// Most crashes are timed to interrupt disk I/O, which is when data can be lost. Random timing
	// would rarely hit it.
	switch mode {
	case 0:
		doCrash()
	case 1:
		s.Host.ArmCrash(dirOp, true, doCrash)
	case 2:
		s.Host.ArmCrash(earlyOp, false, doCrash)
	case 3:
		s.Host.ArmCrash(lateOp, false, doCrash)
	}
	return true
}

// crash kills a member or cuts its power, and schedules its restart.
func crash(s *cluster.Replica, powerLoss bool, suffix string) {
	if s.Host.Up() {
		s.Cluster.Story.Highlight("%s %s"+suffix, s.Name, crashVerb(powerLoss))
		s.Restart(powerLoss)
	}
}

// injectBlackout crashes some or all members at nearly the same time.
func injectBlackout(in *Injector, f *injection) bool {
	all := f.boolean("all", 600)
	for _, s := range in.Replicas {
		hit, powerLoss := f.boolean(nameIf(!all, "hits."+s.Name), 700), f.boolean("power."+s.Name, 900)
		if after := f.timeBetween("after."+s.Name, 0, 20*ms); all || hit {
			in.Effects.After(after, func() { crash(s, powerLoss, " in a correlated failure") })
		}
	}
	return true
}

// crashVerb is the verb for a crash. Only a power loss affects unsynced writes.
func crashVerb(powerLoss bool) string {
	if powerLoss {
		return "loses power"
	}
	return "is killed"
}

// injectRestart shuts a member down gracefully and restarts it, as an upgrade does.
func injectRestart(in *Injector, f *injection) bool {
	s := f.runningMember("who")
	if s == nil || s.Stopping || s.Host.Paused() {
		return false
	}
	in.Stop(s, s.StartSoon)
	return true
}

// Stop shuts a member down gracefully, and then calls done.
func (in *Injector) Stop(s *cluster.Replica, done func()) {
	in.Story.Highlight("%s shuts down gracefully", s.Name)
	s.Stopping = true
	in.Counts.Stops++
	p := s.Process
	in.clients.Drain(p, func() {
		p.Member.Stop(func() {
			in.After(0, func() {
				if s.Process != p {
					return
				}
				in.Story.Say("%s has stopped", s.Name)
				in.clients.StopServing(p, done)
			})
		})
	})
}

// injectPause pauses a member for a while. It resumes with outdated state.
func injectPause(in *Injector, f *injection) bool {
	d := f.duration()
	if f.boolean("long", 200) {
		d = f.timeBetween("long-for", 3*time.Second, 20*time.Second)
	}
	s := f.runningMember("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	in.Story.Highlight("%s is paused for %v", s.Name, d)
	in.Effects.Pause(s.Host).For(d)
	return true
}

// injectSuspend suspends a member like a virtual machine. Unlike a pause, this also stops the
// monotonic clock. A leader resumes believing that it still leads, and that its leases have not
// aged.
func injectSuspend(in *Injector, f *injection) bool {
	d, s := f.duration(), f.runningMember("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	in.Story.Highlight("%s is suspended for %v, with its clock stopped", s.Name, d)
	// As after an election, leases may then have more time left than before.
	in.Effects.Suspend(s.Host, func() { in.checks.Begun = append(in.checks.Begun, in.Now()) }).For(d)
	return true
}

func takeDown(s *cluster.Replica, powerLoss bool, d time.Duration) {
	s.Cluster.Story.Highlight("%s is down for %v", s.Name, d)
	s.Crash(powerLoss)
	s.StartAfter(d)
}

// isHealthy reports whether a member is running normally, on intact and working disks.
func isHealthy(s *cluster.Replica) bool {
	return s.Process != nil && !s.Process.Failed && !s.Host.Paused() && !s.Stopping &&
		s.Began && !damage.Damaged(s) &&
		!s.Cluster.Effects.Has(s.Host, effect.FullDisk, effect.FailingDisk)
}
