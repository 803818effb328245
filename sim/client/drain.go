package client

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

const invariantDrain = "a stop fails no call before its drain has ended"

var markDrained = mark.Rare("a call succeeds while its member drains")

// Drain lets a process finish its unary calls, as netio/server does, and then calls stop in a turn.
func (cl *Clients) Drain(p *cluster.Process, stop func()) {
	if !cl.Setup.Drains {
		p.Replica.Host.Do(0, world.Fault, stop)
		return
	}
	rt, deadline := stateOf(p).runtime, cl.World.Now()+node.DrainTimeout
	isUnary := func(l *Link) bool { return l.method.Unary }
	var poll func()
	poll = func() {
		if cl.World.Now() < deadline && slices.ContainsFunc(rt.activeCalls(), isUnary) {
			rt.After(node.DrainTimeout/100, poll)
			return
		}
		rt.drained = true
		stop()
	}
	p.Replica.Host.Do(0, world.Fault, func() {
		rt.draining = true
		rt.PrepareStop()
		rt.api.Drain()
		poll()
	})
}

// checkDrain checks the result of a call that ends during a drain.
func (l *Link) checkDrain(err error) {
	rt := l.runtime
	if !rt.draining || rt.drained {
		return
	}
	markDrained.HitIf(err == nil)
	switch p := rt.process; {
	case p.Failed || p.Replica.Removed:
	case l.lock != nil:
		l.checkLeftQueue(err)
	case errors.Is(err, core.ErrStopped):
		rt.fail(l, invariantDrain, "it ended with: %v", err)
	}
}
