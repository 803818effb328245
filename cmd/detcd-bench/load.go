package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// op is one kind of request.
type op string

const (
	opPut          op = "put"
	opLinearizable op = "range (linearizable)"
)

const (
	methodPut   = "/etcdserverpb.KV/Put"
	methodRange = "/etcdserverpb.KV/Range"
)

func (o op) method() string {
	if o == opPut {
		return methodPut
	}
	return methodRange
}

// keySpec describes the keys and values of a load.
type keySpec struct {
	space      int  // number of different keys
	sequential bool // in order instead of at random
	values     valueSpec
}

// keyBytes is the length of every key, as in etcd's own benchmark.
const keyBytes = 8

func keyAt(i int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }

// load describes one run of unary calls.
type load struct {
	op      op
	clients int
	conns   int
	keys    keySpec
	warmUp  time.Duration
	measure time.Duration
	// pause is the time between two calls of one client.
	pause time.Duration
	// rate, unless 0, limits the calls per second of all clients together.
	rate int
}

// result holds the measurements of one run.
type result struct {
	requests  uint64
	elapsed   time.Duration
	p50, p99  time.Duration
	errors    uint64
	firstErr  string
	serverCPU time.Duration // all members, within elapsed
	clientCPU time.Duration // this process, within elapsed
	rss       uint64        // bytes, all members, at the end
}

// caller makes unary calls on one connection for a fixed number of clients. A client makes one call
// at a time.
type caller interface {
	// call sends an encoded request and returns the length of the encoded response.
	call(ctx context.Context, client int, method string, request []byte) (int, error)
	close()
}

type dialer func(ctx context.Context, addr string, clients int) (caller, error)

// phases of a run.
const (
	warmingUp int32 = iota
	measuring
	stopping
)

// sampler returns the CPU time used so far by the servers and by this process, and the servers'
// RSS.
type sampler func() (server, client time.Duration, rss uint64, err error)

// run measures l, with its connections spread evenly over addrs.
func (l load) run(ctx context.Context, dial dialer, addrs []string, sample sampler) (result, error) {
	conns := make([]caller, l.conns)
	perConn := l.clients / l.conns
	for i := range conns {
		c, err := dial(ctx, addrs[i%len(addrs)], perConn)
		if err != nil {
			return result{}, fmt.Errorf("dial: %w", err)
		}
		defer c.close()
		conns[i] = c
	}
	callCtx, cancel := context.WithTimeout(ctx, l.warmUp+l.measure+20*time.Second)
	defer cancel()

	var (
		phase    atomic.Int32
		next     atomic.Uint64
		errCount atomic.Uint64
		firstErr atomic.Pointer[string]
		wg       sync.WaitGroup
	)
	start := time.Now()
	var scheduled atomic.Int64 // calls of a load with a rate
	hists := make([]histogram, len(conns))
	for i, c := range conns {
		for j := range perConn {
			wg.Go(func() {
				request := l.newRequestEncoder(&next)
				begin := time.Now()
				for phase.Load() != stopping {
					if l.rate > 0 {
						due := time.Duration(scheduled.Add(1)) * time.Second / time.Duration(l.rate)
						sleep(callCtx, time.Until(start.Add(due)))
						begin = time.Now()
					}
					n, err := c.call(callCtx, j, l.op.method(), request())
					if err == nil && l.op != opPut && n < l.keys.values.bytes {
						err = fmt.Errorf("a response of %d bytes holds no value", n)
					}
					if err != nil {
						text := err.Error()
						firstErr.CompareAndSwap(nil, &text)
						errCount.Add(1)
						if callCtx.Err() != nil || errCount.Load() > 10000 {
							return
						}
					}
					end := time.Now()
					if err == nil && phase.Load() == measuring {
						hists[i].record(end.Sub(begin))
					}
					if begin = end; l.pause > 0 {
						sleep(callCtx, l.pause)
						begin = time.Now()
					}
				}
			})
		}
	}
	sleep(callCtx, l.warmUp)
	serverBefore, clientBefore, _, err := sample()
	if err != nil {
		return result{}, err
	}
	begin := time.Now()
	phase.Store(measuring)
	sleep(callCtx, l.measure)
	phase.Store(stopping)
	elapsed := time.Since(begin)
	serverAfter, clientAfter, rss, err := sample()
	if err != nil {
		return result{}, err
	}
	wg.Wait()

	var latency histogram
	for i := range hists {
		latency.add(&hists[i])
	}
	r := result{
		requests: latency.total(), elapsed: elapsed, p50: latency.quantile(0.5), p99: latency.quantile(0.99),
		errors: errCount.Load(), serverCPU: serverAfter - serverBefore, clientCPU: clientAfter - clientBefore, rss: rss,
	}
	if text := firstErr.Load(); text != nil {
		r.firstErr = *text
	}
	return r, ctx.Err()
}

// runWithoutErrors is like run, but fails if any request fails or none completes.
func (l load) runWithoutErrors(
	ctx context.Context, dial dialer, addrs []string, sample sampler,
) (result, error) {
	r, err := l.run(ctx, dial, addrs, sample)
	switch {
	case err != nil:
		return r, err
	case r.errors > 0:
		return r, fmt.Errorf("%d requests failed, the first with: %s", r.errors, r.firstErr)
	case r.requests == 0:
		return r, fmt.Errorf("no request completed within %v", l.measure)
	}
	return r, nil
}

// newRequestEncoder returns a function that encodes one client's next request. Each call overwrites
// the previous result.
func (l load) newRequestEncoder(next *atomic.Uint64) func() []byte {
	// The request is marshaled once. All keys have the same length, so each call only overwrites
	// the key and the value.
	key := keyAt(0)
	for i := range key {
		key[i] = 0xA5 ^ byte(i)
	}
	var m proto.Message
	switch l.op {
	case opPut:
		m = &pb.PutRequest{Key: key, Value: make([]byte, l.keys.values.bytes)}
	default:
		m = &pb.RangeRequest{Key: key}
	}
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err)
	}
	// Field 1, the key, comes first: one byte of tag, one of length.
	slot := request[2 : 2+keyBytes]
	if string(slot) != string(key) {
		panic("bench: the key is not where it was expected in the encoded request")
	}
	refresh := func() {}
	if l.op == opPut {
		refresh = l.keys.values.refresher(request[len(request)-l.keys.values.bytes:])
	}
	return func() []byte {
		refresh()
		i := uint64(0)
		if l.keys.sequential {
			i = next.Add(1) % uint64(l.keys.space)
		} else {
			i = rand.Uint64N(uint64(l.keys.space))
		}
		binary.BigEndian.PutUint64(slot, i)
		return request
	}
}

// opsPerTxn is how many keys are written at a time to fill a store. etcd's default limit is 128.
const opsPerTxn = 100

// keysPerTxn is opsPerTxn, or fewer if the transaction would exceed the servers' default request
// limit of 1.5 MiB.
func keysPerTxn(valueBytes int) int { return min(opsPerTxn, max(1, 1<<20/valueBytes)) }

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// preload writes every key once, in batched transactions.
func preload(ctx context.Context, kv pb.KVClient, k keySpec) error {
	step := keysPerTxn(k.values.bytes)
	for first := 0; first < k.space; first += step {
		txn := &pb.TxnRequest{}
		for i := first; i < min(first+step, k.space); i++ {
			txn.Success = append(txn.Success, putOp(keyAt(i), k.values.next()))
		}
		if _, err := kv.Txn(ctx, txn); err != nil {
			return fmt.Errorf("preload: %w", err)
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
