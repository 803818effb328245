package load

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// Patience is how long anything may take while there are no faults. No sound server needs that,
// even on a busy machine.
const Patience = time.Minute

// stormPatience is how long a step waits among faults. It is longer than a member's own timeout.
const stormPatience = 8 * time.Second

// Manners are the ways in which clients are rude, at any moment of a step.
type Manners struct {
	Cancel bool // by a cancel or a deadline
	Stall  bool // they stop reading
	HangUp bool
}

// client does one step after the other, at any member and by any way.
type client struct {
	*Phase
	rand  *rand.Rand
	login *way.Login
	conn  *way.Conn // nil: the next step dials
	// rude says that the client has disturbed the present step. What comes of it is no error.
	rude bool
}

func (p *Phase) newClient(login *way.Login) *client {
	return &client{Phase: p, rand: rand.New(rand.NewPCG(p.seeds.Uint64(), 0)), login: login}
}

// step is what a client does again and again.
type step func(ctx context.Context, c *client) error

// spawn starts a client that rests between its steps, for pace on average.
func (p *Phase) spawn(login *way.Login, pace time.Duration, do step) {
	c := p.newClient(login)
	p.clients.Go(func() {
		defer c.hangUp()
		for p.stopping.Err() == nil {
			rest := time.Duration(c.rand.Int64N(int64(2 * pace)))
			if c.try(c.Manners, do) != nil {
				rest += 20 * time.Millisecond
			}
			sleep(p.stopping, rest)
		}
	})
}

// try does one step, and counts what came of it.
func (c *client) try(m Manners, do step) error {
	patience := stormPatience
	if c.Calm {
		patience = Patience
	}
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	if err := c.connect(); err != nil {
		return err
	}
	ctx, leaves, undo := c.misbehave(ctx, m)
	err := do(ctx, c)
	undo()
	c.count(err)
	if leaves || err != nil && c.oneIn(2) || c.oneIn(100) {
		c.hangUp()
	}
	return err
}

func (c *client) count(err error) {
	switch {
	case err == nil:
		c.Tally.Answered.Add(1)
	case errors.Is(err, way.ErrNoRoute), c.ctx.Err() != nil:
	case c.rude:
		c.Tally.GivenUp.Add(1)
	default:
		c.Tally.Failed.Add(1)
		c.Errors.add(err)
	}
}

// misbehave draws what the client does to a step, and when. undo is for the end of the step.
func (c *client) misbehave(
	ctx context.Context,
	m Manners,
) (_ context.Context, leaves bool, undo func()) {
	conn := c.conn
	ctx, cancel := context.WithCancel(ctx)
	after := time.Duration(c.spread(50_000, 500_000_000))
	act := func() {}
	c.rude = true
	switch n := c.rand.IntN(40); {
	case m.Cancel && n < 3:
		act = cancel
	case m.Cancel && n < 6:
		var expire context.CancelFunc
		ctx, expire = context.WithTimeout(ctx, after)
		return ctx, false, func() { expire(); cancel() }
	case m.HangUp && n == 6:
		act, leaves = func() { conn.Close(); cancel() }, true
	case m.Stall && n == 7:
		stall := time.Duration(c.spread(10_000_000, 3_000_000_000))
		gone := m.HangUp && c.oneIn(2) // it never reads what waits for it
		act, leaves = func() {
			if conn.Stall(stall); gone {
				time.AfterFunc(stall*9/10, func() { conn.Close(); cancel() })
			}
		}, true
	default:
		c.rude = false
	}
	timer := time.AfterFunc(after, act)
	return ctx, leaves, func() { timer.Stop(); cancel() }
}

func (c *client) connect() (err error) {
	if c.conn == nil {
		to := way.Target{Address: pick(c, c.Addresses...), TLS: c.TLS, Login: c.login}
		c.conn, err = way.Dial(pick(c, c.Ways...), to)
	}
	return err
}

func (c *client) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// insist does a step politely until it succeeds.
func (c *client) insist(what string, do func(context.Context) error) error {
	return Eventually(c.ctx, what, func(context.Context) error {
		return c.try(Manners{}, func(ctx context.Context, _ *client) error { return do(ctx) })
	})
}

// Eventually calls try until it returns nil, for twice Patience.
func Eventually(ctx context.Context, what string, try func(context.Context) error) error {
	for until := time.Now().Add(2 * Patience); ; sleep(ctx, 100*time.Millisecond) {
		one, cancel := context.WithTimeout(ctx, Patience)
		err := try(one)
		cancel()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case time.Now().After(until):
			return fmt.Errorf("%s: still not after %v: %w", what, 2*Patience, err)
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

// spread draws a number so that each order of magnitude is as likely as the others.
func (c *client) spread(least, most int64) int64 {
	return int64(float64(least) * math.Pow(float64(most)/float64(least), c.rand.Float64()))
}

func pick[T any](c *client, among ...T) T { return among[c.rand.IntN(len(among))] }
