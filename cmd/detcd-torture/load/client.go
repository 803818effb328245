package load

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// OpTimeout is the timeout of any operation while there are no faults. A healthy server never
// reaches it, even on a busy machine.
const OpTimeout = time.Minute

// stormStepTimeout is a step's timeout in a storm. It exceeds a member's own request timeout.
const stormStepTimeout = 8 * time.Second

// Misbehavior selects the kinds of client misbehavior, which may occur at any moment of a step.
type Misbehavior struct {
	Cancel bool // by cancellation or a deadline
	Stall  bool // stop reading
	HangUp bool // disconnect abruptly
}

// client runs steps sequentially, with a random member and protocol.
type client struct {
	*Phase
	rand  *rand.Rand
	login *protocol.Login
	conn  *protocol.Conn // if nil, the next step dials
	// disrupted is set if the client misbehaves in the current step, whose error is then expected.
	disrupted bool
}

func (p *Phase) newClient(login *protocol.Login) *client {
	return &client{Phase: p, rand: rand.New(rand.NewPCG(p.seeds.Uint64(), 0)), login: login}
}

// step is one iteration of a client.
type step func(ctx context.Context, c *client) error

// spawn starts a client that pauses between steps, for interval on average.
func (p *Phase) spawn(login *protocol.Login, interval time.Duration, do step) {
	c := p.newClient(login)
	p.clients.Go(func() {
		defer c.disconnect()
		for p.stopCtx.Err() == nil {
			pause := time.Duration(c.rand.Int64N(int64(2 * interval)))
			if c.runStep(c.Misbehavior, do) != nil {
				pause += 20 * time.Millisecond
			}
			sleep(p.stopCtx, pause)
		}
	})
}

// runStep runs one step, and records its result.
func (c *client) runStep(m Misbehavior, do step) error {
	timeout := stormStepTimeout
	if c.FaultFree {
		timeout = OpTimeout
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	if err := c.connect(); err != nil {
		return err
	}
	ctx, disconnect, cleanup := c.misbehave(ctx, m)
	err := do(ctx, c)
	cleanup()
	c.recordResult(err)
	if disconnect || err != nil && c.oneIn(2) || c.oneIn(100) {
		c.disconnect()
	}
	return err
}

func (c *client) recordResult(err error) {
	switch {
	case err == nil:
		c.Tally.Answered.Add(1)
	case errors.Is(err, protocol.ErrNoRoute), c.ctx.Err() != nil:
	case c.disrupted:
		c.Tally.Abandoned.Add(1)
	default:
		c.Tally.Failed.Add(1)
		c.Errors.add(err)
	}
}

// misbehave chooses a random disruption for a step, and its time. Call cleanup after the step.
func (c *client) misbehave(
	ctx context.Context,
	m Misbehavior,
) (_ context.Context, disconnect bool, cleanup func()) {
	conn := c.conn
	ctx, cancel := context.WithCancel(ctx)
	delay := time.Duration(c.logUniform(50_000, 500_000_000))
	action := func() {}
	c.disrupted = true
	switch n := c.rand.IntN(40); {
	case m.Cancel && n < 3:
		action = cancel
	case m.Cancel && n < 6:
		var cancelTimeout context.CancelFunc
		ctx, cancelTimeout = context.WithTimeout(ctx, delay)
		return ctx, false, func() { cancelTimeout(); cancel() }
	case m.HangUp && n == 6:
		action, disconnect = func() { conn.Close(); cancel() }, true
	case m.Stall && n == 7:
		stall := time.Duration(c.logUniform(10_000_000, 3_000_000_000))
		abandon := m.HangUp && c.oneIn(2) // disconnect without reading the pending data
		action, disconnect = func() {
			conn.Stall(stall)
			if abandon {
				time.AfterFunc(stall*9/10, func() { conn.Close(); cancel() })
			}
		}, true
	default:
		c.disrupted = false
	}
	timer := time.AfterFunc(delay, action)
	return ctx, disconnect, func() { timer.Stop(); cancel() }
}

func (c *client) connect() (err error) {
	if c.conn == nil {
		target := protocol.Target{Address: pick(c, c.Addresses...), TLS: c.TLS, Login: c.login}
		c.conn, err = protocol.Dial(pick(c, c.Protocols...), target)
	}
	return err
}

func (c *client) disconnect() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// retry repeats a step without misbehavior until it succeeds.
func (c *client) retry(desc string, do func(context.Context) error) error {
	return Eventually(c.ctx, desc, func(context.Context) error {
		return c.runStep(Misbehavior{}, func(ctx context.Context, _ *client) error { return do(ctx) })
	})
}

// Eventually calls attempt until it returns nil, for up to twice OpTimeout.
func Eventually(ctx context.Context, desc string, attempt func(context.Context) error) error {
	for deadline := time.Now().Add(2 * OpTimeout); ; sleep(ctx, 100*time.Millisecond) {
		attemptCtx, cancel := context.WithTimeout(ctx, OpTimeout)
		err := attempt(attemptCtx)
		cancel()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case time.Now().After(deadline):
			return fmt.Errorf("%s: timed out after %v: %w", desc, 2*OpTimeout, err)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (c *client) kv() pb.KVClient { return pb.NewKVClient(c.conn) }

func (c *client) oneIn(n int) bool { return c.rand.IntN(n) == 0 }

func (c *client) serializable() bool { return c.oneIn(2) && c.Stale }

// logUniform returns a random number from lo to hi, with each order of magnitude equally likely.
func (c *client) logUniform(lo, hi int64) int64 {
	return int64(float64(lo) * math.Pow(float64(hi)/float64(lo), c.rand.Float64()))
}

func pick[T any](c *client, choices ...T) T { return choices[c.rand.IntN(len(choices))] }
