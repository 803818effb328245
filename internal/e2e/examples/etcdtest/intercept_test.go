package etcdtest

import (
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

func TestIntercept(t *testing.T) {
	detcdtest.Run(t, detcdtest.Config{}, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		client := host.Client()
		var done atomic.Bool // hooks run concurrently
		host.Intercept(func(call detcdtest.Call) error {
			if call.Method == "Txn" && call.Executed && !done.Swap(true) {
				return detcdtest.ErrDrop // loses the first response
			}
			return nil
		})
		_, first := client.Txn(t.Context()).Then(clientv3.OpPut("k", "v")).Commit()
		_, second := client.Txn(t.Context()).Then(clientv3.OpPut("k", "v")).Commit()
		if !done.Load() || first == nil || second != nil {
			t.Errorf("got the errors %v and %v, want only the first", first, second)
		}
	})
}
