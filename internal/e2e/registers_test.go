package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/linearizability"
)

// registers is a recorded load of stock clients on shared keys.
type registers struct {
	*linearizability.Recorder
	mu     sync.Mutex
	errors map[string]int // that the clients did not hide
}

func newRegisters() *registers {
	return &registers{Recorder: linearizability.NewRecorder(), errors: map[string]int{}}
}

// step returns a function that makes a client's next call. The client needs the DialOptions.
func (r *registers) step(c *clientv3.Client, number, register int) func(context.Context) error {
	key := fmt.Sprint("register", register)
	var modified int64 // the last mod revision that the client has read
	calls := 0
	return func(ctx context.Context) (err error) {
		calls++
		value := fmt.Sprintf("%d.%d", number, calls)
		switch calls % 4 {
		case 0:
			_, err = c.Put(ctx, key, value, clientv3.WithPrevKV())
		case 3:
			_, err = c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", modified)).
				Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		default:
			var got *clientv3.GetResponse
			got, err = c.Get(ctx, key)
			if err == nil && len(got.Kvs) > 0 {
				modified = got.Kvs[0].ModRevision
			}
		}
		if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.errors[err.Error()]++
		}
		return err
	}
}

// check requires a linearizable history, and no errors unless the server is stock etcd.
func (r *registers) check(t *testing.T) {
	t.Helper()
	result := r.Recording().Check(t.Context())
	t.Log(result)
	if result.Verdict != linearizability.Passed {
		t.Error("the history does not pass")
	}
	report := t.Errorf
	if stockEtcd {
		report = t.Logf
	}
	for text, n := range r.errors {
		report("%d calls failed: %s", n, text)
	}
}
