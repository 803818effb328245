package main

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// coreutils' timeout sends SIGTERM to the process, and then to its group. That cuts no stop short;
// a signal that comes later does.
func TestImpatient_OnlyWhoSendsAnotherSignalLater(t *testing.T) {
	signals, settled := make(chan os.Signal, 2), make(chan time.Time)
	ctx, stopped := context.WithCancel(t.Context())
	said := make(chan bool)
	wait := func() { said <- awaitSecondSignal(ctx, signals, settled) }

	go wait()
	signals <- syscall.SIGTERM
	signals <- syscall.SIGTERM
	settled <- time.Time{}
	// A signal at the very end of the window still counts as a duplicate, so repeat it.
	for done := false; !done; {
		select {
		case signals <- syscall.SIGTERM:
		case done = <-said:
			if !done {
				t.Fatal("a later signal does not cut the stop short")
			}
		}
	}

	go wait()
	signals <- syscall.SIGTERM
	settled <- time.Time{}
	stopped()
	if <-said {
		t.Error("the same signal, sent twice, cuts the stop short")
	}
}
