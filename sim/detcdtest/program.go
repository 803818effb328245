//go:build !wasm || detcd_replay

package detcdtest

import (
	"context"
	"fmt"
	"runtime/debug"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Go runs a program on the host, in a new goroutine and with a new client. After each crash of the
// host it calls program again, so state that a process would lose belongs inside the function.
//
// A crash and the end of the test cancel ctx and close the client. Go cannot kill a goroutine, so
// the program should then return, and no longer touch state that the test checks.
//
// A panic in this goroutine fails the test, with the seed and the timeline. One after ctx is
// canceled does not: a real process would be gone. A panic in a goroutine that the program starts
// still ends the test binary.
func (h *Host) Go(program func(ctx context.Context, client *clientv3.Client)) {
	c := h.cluster
	h.live.Go(c.t.Context(), func(ctx context.Context) {
		defer c.reportPanic(ctx, "the program on "+h.name)
		config := h.Config()
		config.Context = ctx
		client, err := clientv3.New(config)
		if err != nil {
			c.failWhile(ctx, fmt.Sprintf("cannot create the client of %s: %v", h.name, err))
			return
		}
		context.AfterFunc(ctx, func() { _ = client.Close() }) // the program may have closed it
		program(ctx, client)
	})
}

// Crash stops the host as a power failure would, until [Host.Heal] or [Cluster.Heal] restarts it.
// Its connections break before the programs of [Host.Go] are canceled, so their deferred calls do
// not reach the cluster, and their leases remain until they expire.
func (h *Host) Crash() { h.cluster.inject(RestartHost, h.name) }

// reportPanic is deferred in the goroutines that run the user's functions.
func (c *Cluster) reportPanic(ctx context.Context, who string) {
	p := recover()
	switch {
	case p == nil:
	case ctx.Err() != nil:
		c.Logf("%s panics after it was stopped, which is ignored: %v", who, p)
	default:
		c.Logf("%s panics: %v", who, p)
		c.failWhile(ctx, fmt.Sprintf("%s panics: %v\n\n%s", who, p, debug.Stack()))
	}
}

// failWhile fails the test from any goroutine, unless ctx is done. Package testing ends the process
// if a test fails after it has completed, so this holds the lock that close takes.
func (c *Cluster) failWhile(ctx context.Context, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() == nil {
		c.report.fail(c.t, reason)
	}
}
