package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// echo answers a Put with what it was asked, so that a client that mixes up calls is seen.
type echo struct {
	pb.UnimplementedKVServer
	puts, ranges atomic.Int64
	release      chan struct{}
}

func (e *echo) Put(_ context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	e.puts.Add(1)
	if string(r.Key) == "fail" {
		return nil, status.Error(codes.ResourceExhausted, "no more of this")
	}
	// The length of the answer tells which request it answers.
	return &pb.PutResponse{Header: &pb.ResponseHeader{Revision: r.Lease}}, nil
}

func (e *echo) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	e.ranges.Add(1)
	if string(r.Key) == "hang" {
		select {
		case <-ctx.Done():
		case <-e.release:
		}
		return nil, ctx.Err()
	}
	return &pb.RangeResponse{Count: 1 << 40}, nil
}

func serveEcho(t *testing.T) (*echo, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e := &echo{release: make(chan struct{})}
	server := grpc.NewServer(serverOptions()...)
	pb.RegisterKVServer(server, e)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	t.Cleanup(func() { close(e.release) })
	return e, listener.Addr().String()
}

func encode(t *testing.T, m proto.Message) []byte {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// encodedDialers send requests as they are encoded, and return the lengths of the responses.
var encodedDialers = map[string]dialer{"raw": dialRaw, "grpc": dialGRPC}

func TestParseRequest_ReadsWhatTheLoadsSend(t *testing.T) {
	key, value, err := parseRequest(
		encode(t, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}))
	if string(key) != "k" || string(value) != "v" || err != nil {
		t.Errorf("put: %q, %q, %v", key, value, err)
	}
	key, _, err = parseRequest(encode(t, &pb.RangeRequest{Key: []byte("k")}))
	if string(key) != "k" || err != nil {
		t.Errorf("range: %q, %v", key, err)
	}
}

func TestKeysPerTxn_FitsTheRequestLimit(t *testing.T) {
	for _, valueBytes := range []int{1, 256, 16384, 1 << 20} {
		if n := keysPerTxn(valueBytes); n < 1 || n > 128 || n*(valueBytes+64) > 3<<19 {
			t.Errorf("%d values of %d bytes", n, valueBytes)
		}
	}
}

func TestCaller_EachClientGetsItsOwnAnswer(t *testing.T) {
	for name, dial := range encodedDialers {
		for _, clients := range []int{1, 10} {
			t.Run(name, func(t *testing.T) {
				e, addr := serveEcho(t)
				c, err := dial(t.Context(), addr, clients)
				if err != nil {
					t.Fatal(err)
				}
				defer c.close()
				const calls = 500 // enough to pass the first flow control window several times
				var wg sync.WaitGroup
				for i := range clients {
					wg.Go(func() {
						revision := int64(1) << (6 * i) // of another length for each client
						request := encode(t, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 300), Lease: revision})
						want := proto.Size(&pb.PutResponse{Header: &pb.ResponseHeader{Revision: revision}})
						for range calls {
							if n, err := c.call(t.Context(), i, methodPut, request); n != want || err != nil {
								t.Errorf("client %d: %d, %v; want %d", i, n, err, want)
								return
							}
							if n, err := c.call(t.Context(), i, methodRange, nil); n != 7 || err != nil {
								t.Errorf("client %d: range: %d, %v; want 7", i, n, err)
								return
							}
						}
					})
				}
				wg.Wait()
				if got, want := e.puts.Load(), int64(calls*clients); got != want && !t.Failed() {
					t.Errorf("the server saw %d puts, want %d", got, want)
				}
			})
		}
	}
}

func TestCaller_SaysWhatTheServerRefused(t *testing.T) {
	for name, dial := range encodedDialers {
		t.Run(name, func(t *testing.T) {
			_, addr := serveEcho(t)
			c, err := dial(t.Context(), addr, 1)
			if err != nil {
				t.Fatal(err)
			}
			defer c.close()
			_, err = c.call(t.Context(), 0, methodPut, encode(t, &pb.PutRequest{Key: []byte("fail")}))
			if err == nil || !strings.Contains(err.Error(), "no more of this") {
				t.Errorf("error %v", err)
			}
			if n, err := c.call(t.Context(), 0, methodPut, encode(t, &pb.PutRequest{Key: []byte("k"), Lease: 5})); n == 0 || err != nil {
				t.Errorf("after an error: %d, %v", n, err)
			}
		})
	}
}

func TestCaller_ContextEndsAHangingCall(t *testing.T) {
	for name, dial := range encodedDialers {
		for _, clients := range []int{1, 2} {
			t.Run(name, func(t *testing.T) {
				_, addr := serveEcho(t)
				c, err := dial(t.Context(), addr, clients)
				if err != nil {
					t.Fatal(err)
				}
				defer c.close()
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				defer cancel()
				if _, err := c.call(ctx, 0, methodRange, encode(t, &pb.RangeRequest{Key: []byte("hang")})); err == nil {
					t.Error("no error")
				} else if name == "raw" && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("error %v", err)
				}
			})
		}
	}
}

func TestLoad_Measures(t *testing.T) {
	addr := serveFake(t, &fakeServer{stored: []*mvccpb.KeyValue{{Value: make([]byte, 256)}}})
	for _, kind := range []op{opPut, opLinearizable} {
		for _, clients := range []int{1, 8} {
			l := load{op: kind, clients: clients, conns: max(1, clients/4), keys: keySpec{space: 10, values: valueSpec{bytes: 256}}, measure: 50 * time.Millisecond}
			cpu := time.Duration(0)
			r, err := l.run(t.Context(), dialRaw, []string{addr}, func() (time.Duration, time.Duration, uint64, error) {
				cpu += time.Second
				return cpu, cpu, 7, nil
			})
			if err != nil || r.errors > 0 || r.requests == 0 || r.p50 == 0 || r.p99 < r.p50 || r.serverCPU != time.Second || r.rss != 7 {
				t.Errorf("%s with %d clients: %+v, %v", kind, clients, r, err)
			}
		}
	}
}

func TestLoad_CountsWhatFails(t *testing.T) {
	_, addr := serveEcho(t) // its Range answers hold no value
	l := load{op: opLinearizable, clients: 2, conns: 1, keys: keySpec{space: 10, values: valueSpec{bytes: 256}}, measure: 20 * time.Millisecond}
	r, err := l.run(t.Context(), dialRaw, []string{addr}, func() (a, b time.Duration, c uint64, err error) { return })
	if err != nil || r.errors == 0 || r.requests != 0 || !strings.Contains(r.firstErr, "holds no value") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestRequests_DecodeToWhatTheLoadSays(t *testing.T) {
	var next atomic.Uint64
	l := load{op: opPut, keys: keySpec{space: 3, sequential: true, values: valueSpec{bytes: 256}}}
	request := l.newRequestEncoder(&next)
	seen := map[string]bool{}
	for i := range 5 {
		var put pb.PutRequest
		if err := proto.Unmarshal(request(), &put); err != nil {
			t.Fatal(err)
		}
		if string(put.Key) != string(keyAt((i+1)%3)) || len(put.Value) != 256 {
			t.Errorf("request %d: key %x, %d bytes", i, put.Key, len(put.Value))
		}
		if seen[string(put.Value)] || !bytes.Contains(put.Value, []byte("ConfigMap")) {
			t.Errorf("request %d has no new object: %q", i, put.Value)
		}
		seen[string(put.Value)] = true
	}
	l.op = opLinearizable
	var get pb.RangeRequest
	if err := proto.Unmarshal(l.newRequestEncoder(&next)(), &get); err != nil || len(get.Key) != keyBytes {
		t.Errorf("range: %v, %v", &get, err)
	}
}
