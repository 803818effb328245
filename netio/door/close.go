package door

import "context"

// Close stops taking requests, ends streams that would go on for ever, and lets requests under way
// finish until ctx is done; what is left then is cut off, and the error says so.
//
// It waits for clients as long as ctx allows, also where all is answered. One that has not read the
// goodbye yet may be sending a write, and could not tell what has become of it.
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
