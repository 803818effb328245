package apiserver

import (
	"context"
	"slices"
)

// Drain stops accepting requests, and waits until unary calls have finished or ctx is done. It ends
// only lock waits. Metrics listeners still serve HTTP/1. Close must follow.
func (d *Server) Drain(ctx context.Context) {
	d.closeListeners(All, GRPC, HTTP)
	d.services.Drain(ctx, d.web.Drain())
}

func (d *Server) closeListeners(kinds ...Traffic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for s, traffic := range d.splitters {
		if slices.Contains(kinds, traffic) {
			_ = s.Close()
			delete(d.splitters, s)
		}
	}
}

// Close stops accepting requests, ends long-lived streams, and lets requests in flight finish until
// ctx is done. If it has to abort any, it returns ctx.Err().
//
// It waits for clients as long as ctx allows, even if all requests are complete. A client that has
// not read the GOAWAY may be sending a write, and could not know its outcome.
func (d *Server) Close(ctx context.Context) error {
	d.web.End()
	d.services.EndStreams()
	d.closeListeners(All, GRPC, HTTP, Metrics)
	// HTTP first: the gateway's requests need gRPC.
	d.web.Close(ctx)
	var err error
	if !d.services.Close(ctx) {
		err = ctx.Err()
	}
	d.serving.Wait()
	return err
}
