package apiserver

import (
	"cmp"
	"context"
	"slices"
)

func (srv *Server) closeListeners(kinds ...Traffic) {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	for s, traffic := range srv.splitters {
		if slices.Contains(kinds, traffic) {
			_ = s.Close()
			delete(srv.splitters, s)
		}
	}
}

// Close stops accepting requests, ends long-lived streams, and lets requests in flight finish until
// ctx is done. If it has to abort any, it returns ctx.Err().
//
// It waits for clients as long as ctx allows, even if all requests are complete. A client that has
// not read the GOAWAY may be sending a write, and could not know its outcome.
func (srv *Server) Close(ctx context.Context) error {
	srv.web.End()
	srv.endStreams()
	srv.closeListeners(All, GRPC, HTTP, Metrics)
	// HTTP first: the gateway's requests need gRPC.
	srv.web.Close(ctx)
	var err error
	timedOut := cmp.Or(srv.conns.Shutdown(ctx), srv.direct.Shutdown(ctx)) != nil
	if timedOut && srv.inFlight.Load() != 0 {
		err = ctx.Err()
	}
	srv.conns.Close()
	srv.markClosed()
	_ = srv.inProcess.Close() // never fails
	_ = srv.direct.Close()
	srv.running.Wait()
	srv.slow.flush()
	srv.requests.Flush()
	srv.serving.Wait()
	return err
}

// endStreams sends GOAWAY, and ends all current and future long-lived streams.
func (srv *Server) endStreams() {
	srv.conns.SendGoAway()
	srv.cancel()
	srv.frontend.Stop()
}
