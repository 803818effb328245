package door

import "context"

// Close stops accepting requests, ends long-lived streams, and lets requests in flight finish until
// ctx is done. If it has to abort any, it returns ctx.Err().
//
// It waits for clients as long as ctx allows, even if all requests are complete. A client that has
// not read the GOAWAY may be sending a write, and could not know its outcome.
func (d *Door) Close(ctx context.Context) error {
	d.web.End()
	d.services.EndStreams()
	d.mu.Lock()
	splitters := d.splitters
	d.mu.Unlock()
	for _, s := range splitters {
		_ = s.Close()
	}
	// HTTP first: the gateway's requests need gRPC.
	d.web.Close(ctx)
	var err error
	if !d.services.Close(ctx) {
		err = ctx.Err()
	}
	d.serving.Wait()
	return err
}
