package live

import (
	"context"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// outage kills all members.
func (c *Cluster) outage(context.Context) error {
	c.do(func() {
		c.emit(FaultEvent, "kill all members")
		for _, s := range c.sim.Replicas {
			crash(s)
		}
	})
	return nil
}

// restart stops a member in the order in which etcd handles SIGTERM, and starts it again. The
// member refuses connections, sends GOAWAY, and gives open calls the request timeout to finish. It
// then closes the connections, and transfers its leadership.
func (c *Cluster) restart(s *cluster.Replica) {
	c.emit(FaultEvent, "restart %s gracefully", c.describe(s))
	if s.Process == nil || serverOf(s.Process).draining {
		return
	}
	se := serverOf(s.Process)
	se.draining = true
	if !serves(s) { // it is still starting, and has nothing to drain
		se.After(0, se.respawn)
		return
	}
	se.After(0, func() {
		for _, session := range se.sessions {
			session.front.Shutdown(se.Now())
		}
		deadline := se.Now().Add(requestTimeout)
		var poll func()
		poll = func() {
			if len(se.sessions) > 0 && se.Now() < deadline {
				se.After(heartbeatInterval, poll)
				return
			}
			se.resetConnections()
			se.Stop(se.respawn)
		}
		poll()
	})
}

// respawn replaces a stopped process by a new one, unless it is killed first.
func (se *server) respawn() {
	s := se.process.Replica
	se.cluster.sim.World.After(0, world.Fault, func() { // a process cannot exit in its own turn
		if s.Process == se.process {
			se.cluster.emit(FaultEvent, "%s exits and starts again", s.Name)
			crash(s)
			s.Start(false)
		}
	})
}

func (se *server) resetConnections() {
	for _, session := range se.sessions {
		session.conn.reset()
	}
}
