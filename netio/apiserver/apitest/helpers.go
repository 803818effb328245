package apitest

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Dial returns an etcd client that is closed when the test ends.
func Dial(t testing.TB, address string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address},
		DialTimeout: suite.Timeout()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TimeoutContext returns a context that ends if the test hangs.
func TimeoutContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), suite.Timeout())
	t.Cleanup(cancel)
	return ctx
}

// Until polls cond, and fails the test if ctx ends first.
func Until(t testing.TB, ctx context.Context, description string, cond func() bool) {
	t.Helper()
	for !cond() {
		select {
		case <-ctx.Done():
			t.Fatalf("timed out waiting for: %s", description)
		case <-time.After(time.Millisecond):
		}
	}
}
