package apiserver

import (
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
)

// newFrontend returns the server of API calls. Each kind of long-running work gets half of the
// CPUs.
func (srv *Server) newFrontend() *frontend.Server {
	c := &srv.config
	return frontend.NewServer(frontend.ServerConfig{
		Admitter: c.Admitter, Member: srv.backend, Host: &srv.host, Budget: srv.budget,
		HeartbeatInterval: c.HeartbeatInterval, ElectionTimeout: c.ElectionTimeout,
		Permits: max(1, runtime.GOMAXPROCS(0)/2), LargePinned: c.largePinned,
		ProgressInterval: c.WatchProgressInterval, Jitter: rand.N[time.Duration],
		NewPool: func() serve.Pool { return new(sync.Pool) },
	})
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
	for election, resize := time.Tick(srv.frontend.ElectionTimeout), time.Tick(resizeInterval); ; {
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
