package fault

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// deposals depose the leader at even intervals, in runs where nothing else goes wrong. Each leader has the time to do what it owes; what it did not
// write down is lost with it. It crashes, or is held still until there is another leader.
func deposals(r *Injector, f *strike) bool {
	still, d := f.yes("still", 400), f.duration()
	l := r.Leader()
	for _, s := range r.Seats {
		if s.Process == nil || s.Host.Paused() {
			return false
		}
	}
	switch {
	case l == nil:
		return false
	case still:
		r.Story.Highlight("leader %s is paused for %v", l.Name, d)
		r.Effects.Pause(l.Host).For(d)
	default:
		r.Story.Highlight("leader %s is killed", l.Name)
		l.Restart(false)
	}
	return true
}

// deposes says whether the run is one of those.
func deposes(r *Injector) bool { return r.Setup.Faults["depose"] > 0 }

// newUsurpers crashes leaders as soon as they are elected, so that terms grow and logs diverge.
func newUsurpers(r *Injector) actions {
	var current *strike
	kills := 0
	r.On.Elected.Add(func(p *cluster.Process) {
		if kills == 0 || r.Healed {
			return
		}
		kills--
		chance := current.rest()
		most := []time.Duration{20 * ms, 20 * ms, 200 * ms}[chance.Intn(3)]
		power := chance.Permille(500)
		r.Effects.After(chance.Duration(0, most), func() {
			crash(p.Seat, power, " just after winning an election")
		})
	})
	return actions{strike: func(f *strike) bool {
		current = f
		kills = 1 + f.below("more", 3)
		cutOff := f.yes("cut-off", 600)
		if f.yes("slow", 400) { // it may be elected before its own vote is durable
			r.slowDisk(f.anybody("who"), f.between("percent", 500, 5000),
				f.time("slow-for", 2*sec, 8*sec))
		}
		if l := r.Leader(); l != nil && cutOff && len(r.Seats) > 1 {
			r.isolate(l, f.time("cut-off-for", sec, 6*sec))
		}
		return true
	}}
}

var (
	markVoteLost     = mark.New("a member crashes as it asks for votes, or has just got them")
	markVoterCrashed = mark.New("a member loses its power when it has just given its vote")
	markAckLost      = mark.New("a member loses its power when it has just acknowledged an entry")
)

// powerLossAfter returns a fault that slows all disks, and cuts the power of the next member that
// sends a vote or an acknowledgement. Its restart must find that promise (check/restarts.go).
func powerLossAfter(message raftpb.MessageType, reached *mark.Mark) func(*Injector) actions {
	return func(r *Injector) actions {
		var armed *prng.Source
		r.On.Sent.Add(func(m cluster.Message) {
			if armed == nil || r.Healed {
				return
			}
			if sent := check.RaftOf(m.Payload, message); sent == nil || sent.GetReject() {
				return
			}
			s, chance := m.From.Seat, armed
			armed = nil
			r.Effects.After(max(0, chance.Duration(-10*ms, 10*ms)), func() {
				reached.Hit()
				r.Story.Highlight("%s loses power just after it sends %v", s.Name, message)
				s.Crash(true)
				s.StartAfter(chance.Duration(0, 100*ms))
			})
		})
		return actions{strike: func(f *strike) bool {
			armed = f.course("power loss")
			d := 3 * r.Setup.ElectionTimeout()
			for _, s := range r.Voters() {
				r.Effects.SlowDisk(s.Host, 100+armed.Intn(1+int(100*30*ms/r.Setup.DiskMost))).For(d)
			}
			if l := r.Leader(); l != nil && message != raftpb.MsgAppResp {
				r.isolate(l, d)
			}
			return true
		}}
	}
}

// falseAlarms have members believe that their leader's process has ended, though it lives: as where a firewall refuses for a moment.
func falseAlarms(r *Injector, f *strike) bool {
	all, l, struck := f.yes("all", 300), r.Leader(), false
	for _, s := range r.Seats {
		hit, after := f.yes(nameIf(!all, "hits."+s.Name), 500), f.time("after."+s.Name, 0, 20*time.Millisecond)
		if l == nil || s == l || s.Process == nil || !all && !hit {
			continue
		}
		r.Story.Highlight("%s wrongly suspects that the leader has exited", s.Name)
		res := s.Process
		s.Host.Do(after, world.Fault, func() { res.Gone(l.Peer.ID) })
		struck = true
	}
	return struck
}
