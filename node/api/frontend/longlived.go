package frontend

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// A long-lived call has no timeout, and the admitter sees it only once. So Server.longLived lists
// these calls, and this file ends those that the member can no longer continue.

// callKind tells the long-lived calls apart.
type callKind uint8

const (
	finiteCall callKind = iota
	watchCall
	keepAliveCall
	lockCall
	observeCall
	healthWatchCall
	snapshotCall
)

var longLivedKinds = map[string]callKind{
	serve.Watch.Path:                              watchCall,
	serve.KeepAlive.Path:                          keepAliveCall,
	v3lockpb.Lock_Lock_FullMethodName:             lockCall,
	v3electionpb.Election_Campaign_FullMethodName: lockCall,
	serve.Observe.Path:                            observeCall,
	healthpb.Health_Watch_FullMethodName:          healthWatchCall,
	serve.Snapshot.Path:                           snapshotCall,
}

// phase is how far a Server has come in stopping.
type phase uint8

const (
	running phase = iota
	draining
	stopped
)

// Tick must be called once per election timeout.
func (s *Server) Tick() {
	status := s.Member.Status()
	s.Host.Lock()
	defer s.Host.Unlock()
	s.noLeaderTicks++
	if status.Leader != 0 || status.ExpectsLeader {
		s.noLeaderTicks = 0
	}
	s.reconnects = [2]map[string]int{nil, s.reconnects[0]}
	for l := range s.links {
		l.cameBack = l.cameBack && (status.Health.Cause != node.Healthy || status.Health.SlowLink)
		switch {
		case l.kind == snapshotCall:
			if status.UnpinBelow != 0 {
				l.Call.Wake() // it checks its view, although its client may have stalled
			}
		case l.requiresLeader && s.noLeaderTicks >= maxNoLeaderTicks:
			l.Call.End(rpctypes.ErrGRPCNoLeader)
		case l.kind == healthWatchCall:
			l.Call.Wake() // it may have sent a status that no Tick has seen
		case status.Failed != nil: // a program that embeds the member may keep running
			l.end(rpctypes.ErrGRPCStopped)
		case l.shouldRedirect(status.Health):
			s.redirect(l)
		}
	}
}

// Drain ends all current and future lock waits. It precedes the member's stop, as each must delete
// its key: a failed call would otherwise come to own the lock. Streams continue.
func (s *Server) Drain() { s.enter(draining) }

// Stop ends all current and future long-lived calls. Range streams and snapshots may finish.
func (s *Server) Stop() { s.enter(stopped) }

func (s *Server) enter(p phase) {
	s.Host.Lock()
	defer s.Host.Unlock()
	s.phase = max(s.phase, p)
	s.Serving.Store(false)
	for l := range s.links {
		l.follow(s.phase)
	}
}

// follow ends the call if it must not last into a phase.
func (l *CallTransport) follow(p phase) {
	switch {
	case p == running || l.kind == snapshotCall:
	case l.kind == lockCall && l.retries:
		l.Call.Drain(core.ErrNotProposable)
	case l.kind == lockCall:
		l.Call.Drain(rpctypes.ErrGRPCStopped)
	case p == stopped:
		l.end(rpctypes.ErrGRPCStopped)
	}
}

// end ends the call without waiting for the member. clientv3's watchers learn where to resume.
func (l *CallTransport) end(err error) {
	if l.drains {
		l.Call.Drain(err)
	} else {
		l.Call.End(err)
	}
}

// resumable reports whether the client reopens the stream at another endpoint after
// ErrNotProposable.
func (l *CallTransport) resumable() bool {
	return l.retries && (l.kind == watchCall || l.kind == keepAliveCall)
}

func (s *Server) links(yield func(*CallTransport) bool) {
	for e := s.longLived.Front(); e != nil && yield(e.Value.(*CallTransport)); e = e.Next() {
	}
}
