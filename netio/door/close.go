package door

import (
	"context"
	"slices"
	"sync"
)

// Drain stops accepting requests, ends long-lived streams, and waits until all clients have left or
// ctx is done. It aborts no request. Metrics listeners still serve HTTP/1. Close must follow.
func (d *Door) Drain(ctx context.Context) {
	d.refuse(All, GRPC, HTTP)
	var http1 sync.WaitGroup
	http1.Go(func() { d.web.Drain(ctx) })
	d.services.Drain(ctx)
	http1.Wait()
}

// refuse closes some kinds of listeners, sends GOAWAY, and ends long-lived streams.
func (d *Door) refuse(kinds ...Traffic) {
	d.web.End()
	d.services.EndStreams()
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
func (d *Door) Close(ctx context.Context) error {
	d.refuse(All, GRPC, HTTP, Metrics)
	// HTTP first: the gateway's requests need gRPC.
	d.web.Close(ctx)
	var err error
	if !d.services.Close(ctx) {
		err = ctx.Err()
	}
	d.serving.Wait()
	return err
}
