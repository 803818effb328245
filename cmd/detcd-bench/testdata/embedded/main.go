// Command embedded runs a member in its own process, and calls it through the in-process client
// when detcd-bench asks over HTTP. It is built with either detcd.go or etcd.go (programs.go).
//
// Usage: embedded DIR ADDRESS. DIR/input has the keys and values.
package main

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"log"
	"net/http"
	_ "net/http/pprof" // for -profile
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	opsPerTxn = 100
	watchers  = 100
)

type driver struct {
	client       *clientv3.Client
	Keys, Values []string
}

func main() {
	dir := os.Args[1]
	var d driver
	input, err := os.Open(filepath.Join(dir, "input"))
	if err == nil {
		err = gob.NewDecoder(input).Decode(&d)
	}
	if err == nil {
		d.client, err = start(filepath.Join(dir, "data"))
	}
	if err == nil {
		http.Handle("/run", &d)
		err = http.ListenAndServe(os.Args[2], nil)
	}
	log.Fatal(err)
}

// ServeHTTP makes a number of calls, and replies with the units of work and the bytes read.
func (d *driver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	callers, callersErr := strconv.Atoi(r.FormValue("callers"))
	count, countErr := strconv.Atoi(r.FormValue("count"))
	if err := errors.Join(callersErr, countErr); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var read atomic.Int64
	call, count, units := d.operation(r.Context(), r.FormValue("op"), count, &read)
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			for i := c; i < count && errs[c] == nil; i += callers {
				errs[c] = call(i)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, units, read.Load())
}

// operation returns the call for op, how often to make it, and the units of work of all calls.
func (d *driver) operation(
	ctx context.Context, op string, count int, read *atomic.Int64,
) (call func(i int) error, calls, units int) {
	n := len(d.Keys)
	get := func(key string, options ...clientv3.OpOption) error {
		r, err := d.client.Get(ctx, key, options...)
		if err != nil {
			return err
		}
		for _, kv := range r.Kvs {
			read.Add(int64(len(kv.Key) + len(kv.Value)))
		}
		return nil
	}
	put := func(key string, i int) error {
		_, err := d.client.Put(ctx, key, d.Values[(i+1)%n])
		return err
	}
	switch op {
	case "load":
		return func(txn int) error {
			var ops []clientv3.Op
			for i := txn * opsPerTxn; i < min((txn+1)*opsPerTxn, n); i++ {
				ops = append(ops, clientv3.OpPut(d.Keys[i], d.Values[i]))
			}
			_, err := d.client.Txn(ctx).Then(ops...).Commit()
			return err
		}, (n + opsPerTxn - 1) / opsPerTxn, n
	case "get":
		return func(i int) error { return get(d.Keys[i%n]) }, count, count
	case "serializable get":
		local := clientv3.WithSerializable()
		return func(i int) error { return get(d.Keys[i%n], local) }, count, count
	case "list":
		return func(int) error { return get("/", clientv3.WithPrefix()) }, count, count * n
	case "put":
		return func(i int) error { return put(d.Keys[i%n], i) }, count, count
	case "watch":
		var channels []clientv3.WatchChan
		for range watchers {
			channels = append(channels, d.client.Watch(ctx, "watched"))
		}
		return func(i int) error {
			if err := put("watched", i); err != nil {
				return err
			}
			for _, channel := range channels {
				r := <-channel
				if len(r.Events) != 1 {
					return fmt.Errorf("%d events for one put (error: %v)", len(r.Events), r.Err())
				}
				read.Add(int64(len(r.Events[0].Kv.Value)))
			}
			return nil
		}, count, count * watchers
	}
	return func(int) error { return fmt.Errorf("unknown op %q", op) }, 1, 0
}
