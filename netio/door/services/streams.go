package services

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const (
	// leaderlessMax is how many election timeouts without a leader end the running streams of clients that require one, as in etcd. To begin streams anew costs
	// much more than to wait a little.
	leaderlessMax          = 3
	defaultElectionTimeout = time.Second
)

// streams are the streams that are open, so that this side can end them.
type streams struct {
	mu sync.Mutex
	// open holds each stream, and whether its client requires a leader.
	open    map[ender]bool
	stopped bool
}

// ender is a stream that can be ended. End does not block.
type ender interface{ End(reason error) }

// enter registers a stream. False: the doors are closing.
func (s *streams) enter(n ender, requiresLeader bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[ender]bool{}
	}
	if !s.stopped {
		s.open[n] = requiresLeader
	}
	return !s.stopped
}

func (s *streams) leave(n ender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, n)
}

// stop ends all streams, and those that come later.
func (s *streams) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	for n := range s.open {
		n.End(rpctypes.ErrGRPCStopped)
	}
}

// endLeaderless ends the streams of clients that require a leader.
func (s *streams) endLeaderless() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, requiresLeader := range s.open {
		if requiresLeader {
			n.End(rpctypes.ErrGRPCNoLeader)
		}
	}
}

// watchLeader ends streams once there has been no leader for too long, until ctx ends. It also
// follows the memory limit, which can change.
func (srv *Server) watchLeader(ctx context.Context) {
	tick := time.NewTicker(srv.config.ElectionTimeout)
	defer tick.Stop()
	for leaderless := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		srv.budget.Resize(srv.budgetBytes())
		if s := srv.backend.Status(); s.Leader != 0 || s.ExpectsLeader {
			leaderless = 0
			continue
		}
		if leaderless++; leaderless >= leaderlessMax {
			srv.streams.endLeaderless()
		}
	}
}
