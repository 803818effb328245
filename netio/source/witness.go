package source

import (
	"context"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// witness is a stream of renewals that is kept open at one member of the source, and renews
// nothing.
// An etcd that shuts down in order refuses connections at once, but serves its open streams for
// many seconds more, and renews leases on them. It has not stopped before this one has ended.
type witness struct {
	// begun says that a goroutine looks after the stream, and open that the member has it.
	begun, open atomic.Bool
}

// witnessPause is the time between two tries to open it.
const witnessPause = 200 * time.Millisecond

// witnessAll keeps a stream open at each endpoint from now on, until Close. Each member of the
// shadow does so, as it may lead by the time that the source is stopped.
func (s *Source) witnessAll() {
	for _, e := range s.endpoints {
		if !e.witness.begun.Swap(true) {
			go e.keepWitness(s.ctx)
		}
	}
}

func (e *endpoint) keepWitness(ctx context.Context) {
	for ctx.Err() == nil {
		if conn, err := e.connection(); err == nil {
			if stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx); err == nil {
				e.witness.open.Store(true)
				_, _ = stream.Recv() // nothing comes but its end
				e.witness.open.Store(false)
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(witnessPause):
		}
	}
}
