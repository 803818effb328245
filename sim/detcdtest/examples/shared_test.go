package examples

import (
	"context"
	"flag"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/sim/detcdtest"
)

var buggy = flag.Bool("buggy", false, "switch each program's bug on")

// config has enough seeds to catch each bug. Correct programs get fewer, to save time.
func config() detcdtest.Config {
	if *buggy {
		return detcdtest.Config{Seeds: 30}
	}
	return detcdtest.Config{Seeds: 3}
}

// recoveryTime is how long programs get to recover from faults.
const recoveryTime = 30 * time.Second

// repeat calls f once a second until ctx is done.
func repeat(ctx context.Context, f func()) {
	for ctx.Err() == nil {
		f()
		time.Sleep(time.Second)
	}
}

// withSessions calls f with one session after another.
func withSessions(ctx context.Context, client *clientv3.Client, f func(*concurrency.Session)) {
	repeat(ctx, func() {
		s, err := concurrency.NewSession(client,
			concurrency.WithTTL(5), concurrency.WithContext(ctx))
		if err == nil {
			defer s.Close()
			f(s)
		}
	})
}
