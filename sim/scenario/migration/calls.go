package migration

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

var (
	errRefused = errors.New("connection refused")
	errTimeout = errors.New("no answer has come in time")
)

func (p *pair) randomMember(r *scenario.Run) *cluster.Replica {
	return r.Replicas[p.rng.Intn(len(r.Replicas))]
}

// delay draws a one-way network delay.
func (p *pair) delay() time.Duration {
	if !p.healed && p.rng.Permille(10) {
		return p.rng.Duration(quantum, 3*time.Second)
	}
	return p.rng.Duration(quantum, 10*time.Millisecond)
}

func (p *pair) dropMessage() bool { return !p.healed && p.rng.Permille(5) }

// runOn calls do in a turn of a member, and passes its result to done. done is called once, outside
// both clusters, within the timeout port.SourceTimeout.
func runOn[R any](p *pair, s *cluster.Replica, do func(*cluster.Process, func(R, error)),
	done func(R, error)) {
	var zero R
	finished := false
	finish := func(r R, err error) {
		if !finished {
			finished = true
			done(r, err)
		}
	}
	respond := func(r R, err error) {
		if d := p.delay(); !p.dropMessage() {
			p.after(d, d, func() { finish(r, err) })
		}
	}
	p.after(port.SourceTimeout, port.SourceTimeout, func() { finish(zero, errTimeout) })
	if p.dropMessage() {
		return
	}
	refuse := func() { respond(zero, errRefused) }
	s.Cluster.World.At(p.now()+p.delay(), world.Request, func() {
		s.Host.Visit(0, world.Request, func() {
			if m := s.Process; m != nil && m.Published > 0 {
				do(m, respond)
			} else {
				refuse()
			}
		}, refuse)
	})
}

// invoke makes a unary call at a member, through call.Admitter, with full permissions.
func invoke[Req, Resp any](p *pair, s *cluster.Replica, u *call.Unary[Req, Resp], r Req,
	done func(Resp, error)) {
	p.parent.Counts.Called.Add(u.Method, 1)
	runOn(p, s, func(m *cluster.Process, respond func(Resp, error)) {
		p.checkClosedWhileCopying(m)
		caller := call.Caller{Caller: statemachine.MemberCaller}
		call.Do(p.admitter, m.Member, caller, u, r, func(resp Resp, _ *call.Outcome, err error) {
			respond(resp, err)
		})
	}, done)
}
