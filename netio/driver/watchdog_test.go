package driver

import (
	"context"
	"testing"

	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
)

func TestWatchdog_FailsWhileATurnIsStuck(t *testing.T) {
	f := newFake(t)
	entered, release := make(chan struct{}), make(chan struct{})
	f.onReceive = func([]byte) {
		close(entered)
		<-release
	}
	d := f.start(Options{})
	var w Watchdog
	check := func(times int) error {
		for range times {
			w.Check(d)
		}
		return w.Err()
	}
	go d.Receive(2, nil)
	<-entered
	early := check(maxMissedChecks)
	late := check(1)
	close(release)
	if early != nil || late == nil {
		t.Errorf("before the bound: %v; at the bound: %v", early, late)
	}
	d.Wait(t.Context(), calls.Need{Kind: calls.Linearize}).View.Release()
	err := check(1)
	if err != nil {
		t.Errorf("after the turn: %v", err)
	}
	_ = d.Stop(context.Background())
	err = check(2 * maxMissedChecks)
	if err != nil {
		t.Errorf("after Stop: %v", err)
	}
}

func TestWatchdog_SparesAFailedOrInstallingMember(t *testing.T) {
	for _, s := range []*node.Status{{Failed: ErrStopped}, {Installing: true}} {
		d := New(Options{})
		d.status.Store(s)
		var w Watchdog
		for range 2 * maxMissedChecks {
			w.Check(d)
		}
		if w.Err() != nil {
			t.Errorf("failed %v, installing %v: %v", s.Failed, s.Installing, w.Err())
		}
	}
}
