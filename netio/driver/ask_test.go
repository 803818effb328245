package driver

import (
	"errors"
	"testing"

	calls "github.com/detcd/detcd/node/api/call"
)

type waiter chan calls.Result

func (w waiter) Resumed(r calls.Result) { w <- r }

func asked(n int) (waits []calls.Wait, w waiter) {
	w = make(waiter, n)
	for range n {
		waits = append(waits, calls.Wait{Need: calls.Need{Kind: calls.Renew, Lease: 1}, For: w})
	}
	return waits, w
}

func TestAsk_EachIsToldOnce(t *testing.T) {
	d := newFake(t).start(Options{})
	waits, w := asked(5)
	d.Ask(waits)
	for range 5 {
		if r := <-w; r.Err != nil {
			t.Error(r.Err)
		}
	}
	d.Ask(nil)
	if err := d.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.Ask(waits)
	for range 5 {
		if r := <-w; !errors.Is(r.Err, ErrStopped) {
			t.Errorf("after the end: %v", r.Err)
		}
	}
	select {
	case r := <-w:
		t.Errorf("told twice: %v", r)
	default:
	}
}
