package apiserver

import (
	"context"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
)

const drainPollInterval = 2 * time.Millisecond

// Drain stops accepting requests, and waits until no unary call is in flight and none can arrive,
// or until ctx is done. It ends only lock waits. Streams continue, so leases stay renewed.
// Metrics listeners still serve HTTP/1. Close must follow.
func (srv *Server) Drain(ctx context.Context) {
	srv.closeListeners(All, GRPC, HTTP)
	gatewayBusy := srv.web.Drain()
	srv.SetNotServing()
	srv.conns.SendGoAway()
	srv.frontend.Drain()
	srv.running.Go(srv.closeSilentConns)
	for ctx.Err() == nil && (srv.conns.Receiving() || gatewayBusy() || srv.hasUnaryCalls()) {
		time.Sleep(drainPollInterval)
	}
}

// hasUnaryCalls reports whether a unary call is in flight.
func (srv *Server) hasUnaryCalls() bool {
	return slices.ContainsFunc(srv.methods.api, func(m *methodMetrics) bool {
		var ended uint64
		for code := range m.handled {
			ended += m.handled[code].Load()
		}
		return m.kind == unaryKind && m.started.Load() != ended // last, so that no call is missed
	})
}

// closeSilentConns keeps a client that reads nothing while it is idle from delaying first the drain
// and then Close. It returns once the server is closed.
func (srv *Server) closeSilentConns() {
	for wait := node.DrainTimeout; ; wait = 10 * drainPollInterval {
		select {
		case <-srv.closed.Done():
			return
		case <-time.After(wait):
			srv.conns.CloseIdle()
		}
	}
}
