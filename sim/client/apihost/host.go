// Package apihost runs production's API server in a simulated process, with events in place of
// goroutines. The simulated clients, the scripted exchanges and detcdtest all use it, and differ
// only in when they run the calls.
package apihost

import (
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Host is the serve.Host of one process. It is also its serve.Member, unless a type that embeds it
// overrides some of those methods.
type Host struct {
	*node.Member
	process *cluster.Process
	offload func(*serve.Call)

	// Clock reads the time, and Timer calls a function later. They default to the process's clock
	// and turns.
	Clock func() port.Instant
	Timer func(time.Duration, func())
	// InTurn runs a function in an upcoming turn, after those that it got earlier.
	InTurn func(func())
	// BeforeTick, unless nil, is called before each tick of the server.
	BeforeTick func()
	// MemberCalled is set when a call asks the member for something, which then needs another turn.
	MemberCalled bool
}

var (
	_ serve.Host   = (*Host)(nil)
	_ serve.Member = (*Host)(nil)
)

// New returns the host of a process. offload schedules a call that production would give a
// goroutine.
func New(p *cluster.Process, offload func(*serve.Call)) *Host {
	h := &Host{Member: p.Member, process: p, offload: offload}
	h.Clock = func() port.Instant { return p.Replica.Host.Clock().Now() }
	h.Timer = func(d time.Duration, fn func()) { p.Replica.Host.Do(d, world.Request, fn) }
	h.InTurn = func(fn func()) { h.Timer(0, fn) }
	return h
}

// StartServer returns an API server with the cluster's Raft timing, which ticks until the process
// ends.
func (h *Host) StartServer(c frontend.ServerConfig) *frontend.Server {
	setup := h.process.Replica.Cluster.Setup
	c.Host, c.HeartbeatInterval, c.ElectionTimeout = h, setup.Node.TickInterval,
		setup.ElectionTimeout()
	s := frontend.NewServer(c)
	var tick func()
	tick = func() {
		h.Timer(s.ElectionTimeout, tick)
		if h.BeforeTick != nil {
			h.BeforeTick()
		}
		s.Tick()
	}
	h.Timer(s.ElectionTimeout, tick)
	return s
}

// Now implements serve.Host.
func (h *Host) Now() port.Instant { return h.Clock() }

// After implements serve.Host.
func (h *Host) After(d time.Duration, fn func()) (stop func()) {
	h.Timer(d, func() { fn() })
	return func() { fn = func() {} }
}

// Offload implements serve.Host.
func (h *Host) Offload(c *serve.Call) { h.offload(c) }

// Panicked implements serve.Host. A panic fails one call in production, but the whole run here.
func (h *Host) Panicked(value any) {
	c := h.process.Replica.Cluster
	c.Fail(c.Panicked(value))
}

// The rest of serve.Host does nothing, as only one call runs at a time.

func (*Host) Yield()  {}
func (*Host) Lock()   {}
func (*Host) Unlock() {}

// Ask implements serve.Member.
func (h *Host) Ask(waits []call.Wait) {
	h.MemberCalled = true
	for _, w := range waits {
		call.NewSubmitter(w.For.Resumed).Submit(h.Member, w.Need)
	}
}

// Turn implements serve.Member.
func (h *Host) Turn(fn func(call.Replica)) bool {
	h.InTurn(func() { fn(h.Member) })
	return true
}

// Attach implements watch.Port.
func (h *Host) Attach(r *watch.WatchedRange, from int64) {
	h.InTurn(func() { h.Watch().Attach(r, from) })
}

// Detach implements watch.Port.
func (h *Host) Detach(r *watch.WatchedRange) { h.InTurn(func() { h.Watch().Detach(r) }) }

// NewProgressMeter implements frontend.Transport. No simulated kernel buffers output.
func (*Host) NewProgressMeter() func(int64) int64 {
	return func(buffered int64) int64 { return buffered }
}
