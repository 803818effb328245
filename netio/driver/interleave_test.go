//go:build detcd_interleave

package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/explore"
	calls "github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
)

// hands is a scenario's driver, whose member is a fake, and what must come true of it.
type hands struct {
	*explore.Schedule
	fake   *fake
	driver *Driver
	// set and fired count timers: those that the member has set, and those that have called back.
	set, fired int
}

// take starts a driver.
func take(t *testing.T, s *explore.Schedule, o Options) *hands {
	h := &hands{Schedule: s, fake: newFake(t), driver: New(o)}
	h.fake.clock, h.fake.lane = h.driver.Clock(), h.driver.Lane()
	h.driver.Start(h.fake)
	return h
}

// settled checks what must hold once the driver was stopped.
func (h *hands) settled(t *testing.T) {
	if h.fake.lent() {
		h.Errorf("a view is still pinned")
	}
	if t.Failed() {
		h.Errorf("the member was not called as it must be")
	}
	select {
	case err := <-h.driver.Failed():
		h.Errorf("%v\n%s", err, err.(*PanicError).Stack)
	default:
	}
}

// call makes one call, and holds its answer to what was asked. It reports whether the member is there.
func (h *hands) call(ctx context.Context, lease int64) (there bool) {
	var err error
	switch h.Draw(4) {
	case 0:
		var a core.Applied
		if a, err = h.driver.Propose(ctx, &pb.InternalRaftRequest{}); err == nil && a.Index == 0 {
			h.Errorf("a proposal was answered with nothing")
		}
	case 1:
		var v *statemachine.View
		if v, err = linearize(h.driver, ctx); err == nil {
			if v == nil {
				h.Errorf("a read was answered with nothing")
				return true
			}
			v.Release()
		}
	default:
		var ttl int64
		if ttl, err = renew(h.driver, ctx, lease); err == nil && ttl != lease {
			h.Errorf("a call about lease %d got the answer of another one: %d", lease, ttl)
		}
	}
	h.Note("call %d: %v", lease, err)
	ended := errors.Is(err, ErrStopped) || errors.Is(err, core.ErrNotProposable)
	if err != nil && !ended && (ctx.Err() == nil || !errors.Is(err, ctx.Err())) {
		h.Errorf("call %d ended with %v", lease, err)
	}
	return !ended
}

// TestInterleave_Calls has callers who give up, or do not, at a member that is stopped in the end or in the midst of it.
func TestInterleave_Calls(t *testing.T) {
	explore.Run(t, 15000, func(s *explore.Schedule) {
		h := take(t, s, Options{})
		early := s.Draw(4) == 0
		s.Timeless()
		s.Explore()
		for caller := range int64(3) {
			s.Go(fmt.Sprint("caller ", caller+1), func() {
				for n := range int64(3) {
					ctx, cancel := context.WithCancel(context.Background())
					if s.Draw(2) == 0 {
						s.Go("impatience", cancel)
					}
					there := h.call(ctx, 1+10*caller+n)
					cancel()
					if !there && !early {
						s.Errorf("the driver has stopped by itself")
					}
				}
			})
		}
		if !early {
			s.Wait()
		}
		if err := h.driver.Stop(context.Background()); err != nil {
			s.Errorf("stop: %v", err)
		}
		s.Wait()
		h.settled(t)
	})
}

// told counts the answers to one wait.
type told struct{ times atomic.Int32 }

func (w *told) Resumed(calls.Result) { w.times.Add(1) }

// TestInterleave_Ask has calls asked for together, by several at a time, while the member is stopped: each
// is told once.
func TestInterleave_Ask(t *testing.T) {
	explore.Run(t, 8000, func(s *explore.Schedule) {
		h := take(t, s, Options{})
		s.Timeless()
		s.Explore()
		var all [3][4]told
		for reader := range all {
			s.Go(fmt.Sprint("reader ", reader+1), func() {
				var waits []calls.Wait
				for i := range all[reader] {
					waits = append(waits, calls.Wait{Need: calls.Need{Kind: calls.Renew, Lease: int64(1 + 10*reader + i)}, For: &all[reader][i]})
				}
				cut := s.Draw(len(waits) + 1)
				h.driver.Ask(waits[:cut])
				h.driver.Ask(waits[cut:])
			})
		}
		if s.Draw(2) == 0 {
			s.Wait()
		}
		if err := h.driver.Stop(context.Background()); err != nil {
			s.Errorf("stop: %v", err)
		}
		s.Wait()
		for reader := range all {
			for i := range all[reader] {
				if n := all[reader][i].times.Load(); n != 1 {
					s.Errorf("call %d of reader %d was told %d times", i, reader+1, n)
				}
			}
		}
	})
}

// TestInterleave_Guests has messages and timers meet: each message is received once, in its sender's order, and each timer calls back in time.
func TestInterleave_Guests(t *testing.T) {
	explore.Run(t, 8000, func(s *explore.Schedule) {
		h := take(t, s, Options{InboxMessages: 1 + s.Draw(3)})
		const peers, messages = 3, 4
		// A message sets a timer, sometimes. What is left of these is looked at below.
		var late time.Duration
		h.fake.onReceive = func([]byte) {
			if s.Draw(2) == 0 {
				return
			}
			d := time.Duration(s.Draw(3)) * time.Millisecond
			due := time.Now().Add(d)
			h.set++
			h.fake.clock.After(d, func() {
				h.fired++
				late = max(late, time.Since(due))
			})
		}
		s.Explore()
		for peer := range peers {
			s.Go(fmt.Sprint("peer ", peer+1), func() {
				for n := range messages {
					h.driver.Receive(1, fmt.Appendf(nil, "%d.%d", peer, n))
				}
			})
		}
		s.Wait()
		time.Sleep(time.Second)
		do(t, h.driver, func() {
			if h.fired != h.set {
				s.Errorf("%d of %d timers have called back after a second", h.fired, h.set)
			}
			for peer := range peers {
				next := 0
				for _, m := range h.fake.received {
					if m[0] == byte('0'+peer) {
						if m != fmt.Sprintf("%d.%d", peer, next) {
							s.Errorf("messages came as %q", h.fake.received)
						}
						next++
					}
				}
				if next != messages {
					s.Errorf("of peer %d came %d messages: %q", peer+1, next, h.fake.received)
				}
			}
		})
		if err := h.driver.Stop(context.Background()); err != nil {
			s.Errorf("stop: %v", err)
		}
		h.settled(t)
	})
}

// TestInterleave_Begin has calls that wait for others given up. What such a call has put down is taken away again, unless it was answered before it could be cancelled:
// then the client does not know, as where an answer is lost on its way.
func TestInterleave_Begin(t *testing.T) {
	explore.Run(t, 4000, func(s *explore.Schedule) {
		h := take(t, s, Options{})
		// What follows belongs to the turns.
		var queue []int
		var answered, canceled [3]bool
		s.Explore()
		for caller := range 3 {
			s.Go(fmt.Sprint("caller ", caller+1), func() {
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				if s.Draw(2) == 0 {
					s.Go("impatience", cancel)
				}
				err := h.driver.Begin(ctx, func(_ calls.Replica, done func()) func() {
					queue = append(queue, caller)
					h.fake.clock.After(time.Millisecond, func() {
						answered[caller] = !canceled[caller]
						done()
					})
					return func() {
						if answered[caller] || canceled[caller] {
							s.Errorf("a call was cancelled that was over")
						}
						canceled[caller] = true
						queue = slices.DeleteFunc(queue, func(c int) bool { return c == caller })
					}
				})
				switch {
				case err != nil && ctx.Err() == nil:
					s.Errorf("a call ended with %v", err)
				case err == nil:
					do(t, h.driver, func() {
						if !answered[caller] {
							s.Errorf("a call is over that was not answered")
						}
					})
				}
			})
		}
		s.Wait()
		time.Sleep(time.Second)
		do(t, h.driver, func() {
			for _, caller := range queue {
				if !answered[caller] {
					s.Errorf("caller %d has gone, and its place is still there", caller+1)
				}
			}
		})
		if err := h.driver.Stop(context.Background()); err != nil {
			s.Errorf("stop: %v", err)
		}
		h.settled(t)
	})
}
