package examples

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// followSetting keeps a variable equal to a key.
//
// The bug: it assumes that a watch lasts as long as its context, and never watches again.
func followSetting(ctx context.Context, client *clientv3.Client, key string, value *atomic.Value) {
	repeat(ctx, func() {
		got, err := client.Get(ctx, key)
		if err != nil {
			return
		}
		for _, kv := range got.Kvs {
			value.Store(string(kv.Value))
		}
		for response := range client.Watch(ctx, key, clientv3.WithRev(got.Header.Revision+1)) {
			for _, e := range response.Events {
				value.Store(string(e.Kv.Value))
			}
		}
		if *buggy {
			<-ctx.Done()
		}
	})
}

func TestSettings(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		var level atomic.Value
		go followSetting(t.Context(), c.Host("app").Client(), "/log-level", &level)
		c.InjectFaults(time.Minute)

		if _, err := c.Host("admin").Client().Put(t.Context(), "/log-level", "debug"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(recoveryTime)
		if got := level.Load(); got != "debug" {
			t.Errorf("the log level is %v, want debug", got)
		}
	})
}
