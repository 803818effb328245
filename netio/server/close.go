package server

import (
	"context"
	"errors"
	"time"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
)

// close stops all parts that have started.
func (s *instance) close(ctx context.Context) error {
	var errs []error
	s.drain(ctx)
	s.cancel()
	if s.closeFiles != nil {
		// The member fails the calls that are left, so the API server only has to send responses.
		errs = append(errs, s.driver.Stop(ctx))
	} else if s.driver != nil {
		_ = s.driver.Stop(ctx) // its lanes are idle
	}
	if s.bucket != nil {
		errs = append(errs, s.bucket.Close()) // after the member, which uploads its last writes
	}
	if s.source != nil {
		s.source.Close() // after the member, which would see a source failure
	}
	s.background.Wait()
	if s.apiServer != nil {
		errs = append(errs, s.apiServer.Close(ctx))
	}
	for i := range s.listeners {
		if !s.listeners[i].accepting {
			errs = append(errs, s.listeners[i].Close())
		}
	}
	if s.sockets != nil {
		errs = append(errs, s.sockets.close())
	}
	if s.peers != nil {
		errs = append(errs, s.peers.Close(ctx))
	}
	if s.closeFiles != nil {
		// Close the files last: responses have read values until now, and a lane that Stop
		// abandoned may still write, or read for an upload.
		unlock := s.dir.BeginClose()
		errs = append(errs, s.driver.AfterLanes(func() error { return errors.Join(s.closeFiles(), unlock()) }))
	} else if s.dir != nil {
		errs = append(errs, s.dir.Close())
	}
	_ = s.tracer.Close(ctx) // an unreachable collector must not fail the shutdown
	return errors.Join(errs...)
}

// memberStopTimeout is the part of a stop after the drain: the WAL's close, and the last upload.
func memberStopTimeout(c *config.Member) time.Duration {
	return StopTimeout(c) - node.DrainTimeout
}

// drain moves leadership and clients away while Raft still runs. A member that stopped first could
// not tell its clients whether the writes that it has forwarded are applied.
func (s *instance) drain(ctx context.Context) {
	select {
	case <-s.ready:
	default:
		return // it has no clients
	}
	timeout := node.DrainTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)-memberStopTimeout(&s.config))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if ctx.Err() == nil {
		s.driver.Turn(func(m call.Replica) { m.(*node.Member).PrepareStop() })
		s.apiServer.Drain(ctx)
	}
}

// cancelledContext returns a context that is already done, for closing without waiting.
func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
