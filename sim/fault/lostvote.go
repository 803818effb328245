package fault

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

var markVoteLost = mark.New("a member crashes as it asks for votes, or has just got them")

// lostVote is one member that asks for votes while its disk is slow, and crashes before its own vote is durable or soon after. It comes back at
// once, and the others do nothing until it asks again. If it has been elected with a vote that it now does not know of, it is elected for
// the same term once more.
type lostVote struct {
	run    *Injector
	seat   *cluster.Seat
	chance *prng.Source
	others []still         // are held still until the member asks for votes
	deaf   []*cluster.Seat // do not hear what it sends
	// crashed: it has asked, and crashed.
	crashed, over bool
}

// still is a life of a member that is held still.
type still struct {
	seat  *cluster.Seat
	epoch uint32
}

func newLostVotes(r *Injector) actions {
	var last *lostVote
	return actions{mend: func() { last.end() }, strike: func(f *strike) bool {
		v := loseVote(r, f)
		last = cmp.Or(v, last)
		return v != nil
	}}
}

// loseVote restarts all members, and has one of them ask for votes first. Nil: it can't now.
func loseVote(r *Injector, f *strike) *lostVote {
	l, voters := f.victim("who"), r.Voters()
	v := &lostVote{run: r, seat: l, chance: f.course("lost vote")}
	for _, s := range voters {
		if !sound(s) {
			return nil
		}
	}
	if r.rigsVotes || len(voters) < 3 || !slices.Contains(voters, l) {
		return nil
	}
	r.rigsVotes = true
	r.On.RoleChanged.Add(v.turns)
	r.Story.Highlight("all members crash; %s will campaign first", l.Name)
	for _, s := range voters {
		s.Crash(v.chance.Permille(300))
	}
	v.restart(l, false)
	for _, s := range voters {
		if s != l {
			v.restart(s, true)
		}
	}
	r.After(v.asksWithin(), v.letGo)
	r.After(3*v.asksWithin(), v.end)
	return v
}

// asksWithin is a time in which a member that hears nobody asks for votes, its start included.
func (v *lostVote) asksWithin() time.Duration {
	n := &v.run.Setup.Node
	return 2*time.Duration(n.ElectionTicks+1)*n.TickInterval*11/10 + 2*restartMost
}

// restartMost is the longest time until a member is started again.
const restartMost = 100 * time.Millisecond

// restart starts a member in a moment. With hold it is held still then.
func (v *lostVote) restart(s *cluster.Seat, hold bool) {
	s.StartPlanned = true
	v.run.After(v.chance.Duration(0, restartMost), func() {
		s.Start(false)
		if hold && !v.over {
			v.hold(s)
		}
	})
}

func (v *lostVote) hold(s *cluster.Seat) {
	if s.Process != nil && !s.Host.Paused() {
		v.run.Story.Say("%s is held still until %s asks for votes", s.Name, v.seat.Name)
		s.Host.Pause()
		v.others = append(v.others, still{s, s.Host.Epoch()})
	}
}

// letGo ends the stillness of the others.
func (v *lostVote) letGo() {
	for _, o := range v.others {
		o.seat.Resume(o.epoch)
	}
	v.others = nil
}

// turns sees a member change its term or its role: before what it then writes is given to its disk, and before what it sends has left.
func (v *lostVote) turns(res *cluster.Process, now node.Standing) {
	if v.over || res.Seat != v.seat || now.Role == node.Follower {
		return
	}
	v.letGo()
	switch {
	case v.crashed:
	case now.Role == node.Leader:
		v.mute()
		v.crashSoon(res, v.chance.Duration(0, 20*time.Millisecond))
	case now.Term > res.Term:
		v.slow()
		if v.chance.Permille(200) {
			v.crashSoon(res, v.chance.Duration(0, 200*time.Millisecond))
		}
	}
}

// slow has the write of the vote take its time.
func (v *lostVote) slow() {
	percent := int(v.chance.Between(3_000, 60_000))
	v.run.Story.Say("%s asks for votes; its disk is %d times slower", v.seat.Name, percent/100)
	v.seat.Host.SetSlowness(percent)
}

// mute has nobody hear that the member leads, in most cases: who hears of a leader waits for it, and does not vote.
func (v *lostVote) mute() {
	if v.chance.Permille(700) && v.deaf == nil {
		v.run.Story.Say("nobody hears %s, who has been elected", v.seat.Name)
		v.deafen(true)
	}
}

func (v *lostVote) deafen(cut bool) {
	for _, o := range v.deaf {
		v.run.World.Net().Unblock(v.seat.Host, o.Host)
	}
	v.deaf = nil
	if !cut {
		return
	}
	for _, o := range v.run.Seats {
		if o != v.seat {
			v.run.World.Net().Block(v.seat.Host, o.Host)
			v.deaf = append(v.deaf, o)
		}
	}
}

// crashSoon crashes the member in a moment, and has it ask for votes once more.
func (v *lostVote) crashSoon(res *cluster.Process, wait time.Duration) {
	power := v.chance.Permille(600)
	v.run.After(wait, func() {
		if v.over || v.crashed || v.seat.Process != res {
			return
		}
		v.crashed = true
		markVoteLost.Hit()
		v.run.Story.Highlight("%s %s just after requesting votes", v.seat.Name, dies(power))
		v.seat.Crash(power)
		v.seat.Host.SetSlowness(100)
		v.deafen(false)
		for _, s := range v.run.Voters() {
			if s != v.seat {
				v.hold(s)
			}
		}
		v.restart(v.seat, false)
		v.run.After(v.asksWithin(), v.letGo)
	})
}

// end mends what is still going on.
func (v *lostVote) end() {
	if v == nil || v.over {
		return
	}
	v.letGo()
	v.deafen(false)
	v.seat.Host.SetSlowness(100)
	v.over, v.run.rigsVotes = true, false
}
