package shadow

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

var (
	errRefused = errors.New("connection refused")
	errLate    = errors.New("no answer has come in time")
)

// anyOf draws a member.
func (p *pair) anyOf(r *scenario.Run) *cluster.Seat { return r.Seats[p.chance.Intn(len(r.Seats))] }

// delay is the time of one way.
func (p *pair) delay() time.Duration {
	if !p.healed && p.chance.Permille(10) {
		return p.chance.Duration(quantum, 3*time.Second)
	}
	return p.chance.Duration(quantum, 10*time.Millisecond)
}

func (p *pair) lost() bool { return !p.healed && p.chance.Permille(5) }

// visit has a member do something in a turn, and brings the outcome back. done is called once,
// outside both clusters, within port.SourcePatience.
func visit[R any](p *pair, s *cluster.Seat, do func(*cluster.Process, func(R, error)),
	done func(R, error)) {
	var none R
	over := false
	end := func(r R, err error) {
		if !over {
			over = true
			done(r, err)
		}
	}
	answer := func(r R, err error) {
		if d := p.delay(); !p.lost() {
			p.after(d, d, func() { end(r, err) })
		}
	}
	p.after(port.SourcePatience, port.SourcePatience, func() { end(none, errLate) })
	if p.lost() {
		return
	}
	refuse := func() { answer(none, errRefused) }
	s.Cluster.World.At(p.now()+p.delay(), world.Request, func() {
		s.Host.Visit(0, world.Request, func() {
			if m := s.Process; m != nil && m.Published > 0 {
				do(m, answer)
			} else {
				refuse()
			}
		}, refuse)
	})
}

// ask makes a call at a member, through its gate, as one who may do everything.
func ask[Req, Resp any](p *pair, s *cluster.Seat, u *call.Unary[Req, Resp], r Req,
	done func(Resp, error)) {
	p.first.Counts.Called.Add(u.Method, 1)
	visit(p, s, func(m *cluster.Process, answer func(Resp, error)) {
		p.intrude(m)
		who := call.Caller{Caller: statemachine.Itself}
		call.Do(p.gate, m.Member, who, u, r, func(resp Resp, _ *call.Outcome, err error) {
			answer(resp, err)
		})
	}, done)
}
