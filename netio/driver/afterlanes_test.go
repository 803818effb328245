package driver

import (
	"context"
	"io"
	"testing"
)

// Files that are closed under a lane that still writes make that lane panic.
func TestAfterLanes_WaitsForWorkThatStopHasGivenUpOn(t *testing.T) {
	d := New(Options{})
	begun, goOn, after := make(chan struct{}), make(chan struct{}), make(chan bool, 1)
	over := false
	d.Lane().Run(func() { close(begun); <-goOn; over = true }, func() {})
	<-begun
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := d.Stop(ctx); err != ErrNotGraceful {
		t.Fatal(err)
	}
	_ = d.AfterLanes(func() error { after <- over; return nil })
	if close(goOn); !<-after {
		t.Error("it ran while the lane was at work")
	}
	if err := d.AfterLanes(func() error { return io.EOF }); err != io.EOF {
		t.Errorf("once the lanes have ended, the error is %v", err)
	}
}
