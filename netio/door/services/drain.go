package services

import (
	"context"
	"time"

	"github.com/detcd/detcd/node"
)

const (
	drainPollInterval = 2 * time.Millisecond
	// lockGrace is how long a drain waits for a lock call, which suffices if the lock is free. One
	// that waits for another client is left to the member's stop, which keeps its position.
	lockGrace = 100 * time.Millisecond
)

// Drain sends GOAWAY, and waits until no unary call is in flight and none can arrive, or until ctx
// is done. gatewayBusy reports the same for HTTP. Streams continue, so leases stay renewed.
func (srv *Server) Drain(ctx context.Context, gatewayBusy func() bool) {
	srv.Unready()
	srv.rpcServer.Goodbye()
	srv.running.Go(srv.closeSilentConns)
	var locksStarted uint64
	var lastLock time.Time
	for ; ctx.Err() == nil; time.Sleep(drainPollInterval) {
		arriving := srv.rpcServer.Receiving() || gatewayBusy()
		_, calls := srv.countUnary(false)
		started, locks := srv.countUnary(true)
		if started != locksStarted {
			locksStarted = started
			lastLock = time.Now()
		}
		if !arriving && calls == 0 && (locks == 0 || time.Since(lastLock) > lockGrace) {
			return
		}
	}
}

// countUnary counts the unary calls that may wait for other clients, or the others.
func (srv *Server) countUnary(waitsForClients bool) (started, inFlight uint64) {
	var ended uint64
	for _, m := range srv.methods.api {
		if m.kind != unaryKind || m.waitsForClients != waitsForClients {
			continue
		}
		for code := range m.handled {
			ended += m.handled[code].Load()
		}
		started += m.started.Load() // last, so that inFlight is never too low
	}
	return started, started - ended
}

// closeSilentConns keeps a client that reads nothing while it is idle from delaying first the drain
// and then Close. It returns once the server is closed.
func (srv *Server) closeSilentConns() {
	for wait := node.DrainTimeout; ; wait = 10 * drainPollInterval {
		select {
		case <-srv.closed.Done():
			return
		case <-time.After(wait):
			srv.rpcServer.CloseIdle()
		}
	}
}
