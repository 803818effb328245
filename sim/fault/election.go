package fault

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// injectLeaderChange crashes the leader, or pauses it through an election. It runs at regular
// intervals, and without other faults. So each leader has time for its background tasks, and loses
// only the state that it did not log.
func injectLeaderChange(in *Injector, f *injection) bool {
	pause, d := f.boolean("still", 400), f.duration()
	l := in.Leader()
	for _, s := range in.Replicas {
		if s.Process == nil || s.Host.Paused() {
			return false
		}
	}
	switch {
	case l == nil:
		return false
	case pause:
		in.Story.Highlight("leader %s is paused for %v", l.Name, d)
		in.Effects.Pause(l.Host).For(d)
	default:
		in.Story.Highlight("leader %s is killed", l.Name)
		l.Restart(false)
	}
	return true
}

// hasOnlyLeaderChanges reports whether the run uses injectLeaderChange, which excludes other
// faults.
func hasOnlyLeaderChanges(in *Injector) bool { return in.Setup.Faults["depose"] > 0 }

// newLeaderCrashLoops crashes leaders as soon as they are elected, so that terms grow and logs
// diverge.
func newLeaderCrashLoops(in *Injector) actions {
	var current *injection
	kills := 0
	in.On.Elected.Add(func(p *cluster.Process) {
		if kills == 0 || in.Healed {
			return
		}
		kills--
		rng := current.unnamedRNG()
		maxDelay := []time.Duration{20 * ms, 20 * ms, 200 * ms}[rng.Intn(3)]
		powerLoss := rng.Permille(500)
		in.Effects.After(rng.Duration(0, maxDelay), func() {
			crash(p.Replica, powerLoss, " just after winning an election")
		})
	})
	return actions{inject: func(f *injection) bool {
		current = f
		kills = 1 + f.intn("more", 3)
		isolateLeader := f.boolean("cut-off", 600)
		if f.boolean("slow", 400) { // the member may be elected before its own vote is durable
			in.slowDisk(f.anyMember("who"), f.between("percent", 500, 5000),
				f.timeBetween("slow-for", 2*sec, 8*sec))
		}
		if l := in.Leader(); l != nil && isolateLeader && len(in.Replicas) > 1 {
			in.isolate(l, f.timeBetween("cut-off-for", sec, 6*sec))
		}
		return true
	}}
}

var (
	markVoteLost     = mark.New("a candidate crashes while it requests votes, or just after it gets them")
	markVoterCrashed = mark.New("a member loses power just after it grants a vote")
	markAckLost      = mark.New("a member loses power just after it acknowledges an entry")
)

// powerLossAfter returns a fault that slows all disks, and cuts the power of the next member that
// sends a message of msgType: a vote request, a vote or an acknowledgement. After its restart, that
// vote or entry must be on disk (check/restarts.go).
func powerLossAfter(msgType raftpb.MessageType, crashMark *mark.Mark) func(*Injector) actions {
	return func(in *Injector) actions {
		var armedRNG *prng.Source
		in.On.Sent.Add(func(m cluster.Message) {
			if armedRNG == nil || in.Healed {
				return
			}
			if sent := check.RaftOf(m.Payload, msgType); sent == nil || sent.GetReject() {
				return
			}
			s, rng := m.From.Replica, armedRNG
			armedRNG = nil
			in.Effects.After(max(0, rng.Duration(-10*ms, 10*ms)), func() {
				crashMark.Hit()
				in.Story.Highlight("%s loses power just after it sends %v", s.Name, msgType)
				s.Crash(true)
				s.StartAfter(rng.Duration(0, 100*ms))
			})
		})
		return actions{inject: func(f *injection) bool {
			armedRNG = f.forkRNG("power loss")
			d := 3 * in.Setup.ElectionTimeout()
			for _, s := range in.Voters() {
				in.Effects.SlowDisk(s.Host, 100+armedRNG.Intn(1+int(100*30*ms/in.Setup.MaxDiskLatency))).For(d)
			}
			if l := in.Leader(); l != nil && msgType != raftpb.MsgAppResp {
				in.isolate(l, d)
			}
			return true
		}}
	}
}

// injectFalseSuspicion reports to followers that their running leader has exited, as when a
// firewall briefly refuses connections.
func injectFalseSuspicion(in *Injector, f *injection) bool {
	all, l, injected := f.boolean("all", 300), in.Leader(), false
	for _, s := range in.Replicas {
		selected, delay := f.boolean(nameIf(!all, "hits."+s.Name), 500), f.timeBetween("after."+s.Name, 0, 20*time.Millisecond)
		if l == nil || s == l || s.Process == nil || !all && !selected {
			continue
		}
		in.Story.Highlight("%s wrongly suspects that the leader has exited", s.Name)
		p := s.Process
		s.Host.Do(delay, world.Fault, func() { p.Gone(l.Peer.ID) })
		injected = true
	}
	return injected
}
