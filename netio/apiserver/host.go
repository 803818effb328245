package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
)

const (
	defaultElectionTimeout  = time.Second
	defaultProgressInterval = 10 * time.Minute
	minProgressInterval     = 100 * time.Millisecond
	// defaultLargePinned is how long a large revision is protected from compaction while it is sent
	// (serve.Config.LargePinned).
	defaultLargePinned = time.Minute
)

// newFrontend returns the server of API calls. Each kind of long-running work gets half of the
// CPUs.
func (srv *Server) newFrontend() *frontend.Server {
	c := &srv.config
	progress := max(cmp.Or(c.WatchProgressInterval, defaultProgressInterval), minProgressInterval)
	return frontend.NewServer(serve.Config{
		Admitter: srv.admitter, Member: srv.backend, Host: &srv.host, Permits: max(1, runtime.GOMAXPROCS(0)/2),
		Budget:          srv.budget,
		ElectionTimeout: c.ElectionTimeout, LargePinned: cmp.Or(c.largePinned, defaultLargePinned),
		Watch: watch.Options{FragmentBytes: frontend.MessageBytes(c.Limits), Encodings: new(watch.Encodings)},
		// Jitter spreads the notifications of streams that started together.
		ProgressInterval: func() time.Duration { return progress + rand.N(progress/10) },
	}, func() serve.Pool { return new(sync.Pool) })
}

// host implements serve.Host with goroutines and the system clock.
type host struct {
	sync.Mutex
	log    *zap.Logger
	panics atomic.Uint64
}

// Now implements serve.Host.
func (*host) Now() port.Instant { return port.Instant(time.Since(epoch)) }

// After implements serve.Host.
func (*host) After(d time.Duration, fn func()) (stop func()) {
	t := time.AfterFunc(d, fn)
	return func() { t.Stop() }
}

// Offload implements serve.Host.
func (*host) Offload(c *serve.Call) { go c.Run() }

// Yield implements serve.Host.
func (*host) Yield() { runtime.Gosched() }

// Panicked implements serve.Host.
func (h *host) Panicked(value any) {
	h.panics.Add(1)
	h.log.Error("a bug has ended a call: recovered from a panic in the request handler; please "+
		"report this message",
		zap.String("panic", fmt.Sprint(value)), zap.StackSkip("stack", 1))
}

// tickLoop ticks the frontend and resizes the memory budget, until ctx ends.
func (srv *Server) tickLoop(ctx context.Context) {
	for election, resize := time.Tick(srv.config.ElectionTimeout), time.Tick(resizeInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-election:
			srv.frontend.Tick()
		case <-resize:
			srv.resizePool()
		}
	}
}
