package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
)

// stamps number what happens.
type stamps struct {
	began time.Time
	last  atomic.Uint64
}

// stamp is the time since the beginning in nanoseconds, or a little more, so that no two are equal.
func (s *stamps) stamp() uint64 {
	for {
		last := s.last.Load()
		if next := max(last+1, uint64(time.Since(s.began))); s.last.CompareAndSwap(last, next) {
			return next
		}
	}
}

// historian notes what stock clients ask, and what they are told, for the checkers of package linearizability.
type historian struct {
	t testing.TB
	stamps

	mu      sync.Mutex
	history linearizability.History
	errors  map[string]int // that the clients did not hide
}

func newHistorian(t testing.TB) *historian {
	return &historian{t: t, stamps: stamps{began: time.Now()}, errors: map[string]int{}}
}

// client returns what a client does again and again. It writes and reads one register, which it shares with others.
func (h *historian) client(c *clientv3.Client, number, register int) func(ctx context.Context) error {
	kv, key := clientv3.RetryKVClient(c), fmt.Appendf(nil, "register%d", register)
	var version int64 // that it has seen last
	step := 0
	return func(ctx context.Context) error {
		step++
		value := fmt.Appendf(nil, "%d.%d", number, step)
		switch step % 4 {
		case 0:
			put := &pb.PutRequest{Key: key, Value: value, PrevKv: true}
			return h.note(ctx, number, put, func() (proto.Message, error) { return kv.Put(ctx, put) })
		case 1:
			txn := &pb.TxnRequest{
				Compare: []*pb.Compare{{Key: key, Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: version}}},
				Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}},
				Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
			}
			return h.note(ctx, number, txn, func() (proto.Message, error) { return kv.Txn(ctx, txn) })
		}
		get := &pb.RangeRequest{Key: key}
		return h.note(ctx, number, get, func() (proto.Message, error) {
			got, err := kv.Range(ctx, get)
			if err == nil && len(got.Kvs) > 0 {
				version = got.Kvs[0].Version
			}
			return got, err
		})
	}
}

// note makes a request, and notes what came of it. What ends because the client's context was cancelled is no error.
func (h *historian) note(ctx context.Context, client int, request proto.Message, call func() (proto.Message, error)) error {
	o := linearizability.Operation{Client: client, Call: h.stamp(), Return: linearizability.Never, Request: request}
	response, err := call()
	if err == nil {
		o.Response, o.Outcome, o.Return = response, linearizability.Succeeded, h.stamp()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.history = append(h.history, o)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		h.errors[fmt.Sprintf("%T: %v", request, err)]++
	}
	return err
}

// judge holds what the clients saw to the promises of package requests, and wants no errors. Stock etcd's are told only.
func (h *historian) judge() {
	h.t.Helper()
	slices.SortFunc(h.history, func(a, b linearizability.Operation) int { return cmp.Compare(a.Call, b.Call) })
	registers := func(i int) string {
		switch r := h.history[i].Request.(type) {
		case *pb.PutRequest:
			return string(r.GetKey())
		case *pb.TxnRequest:
			return string(r.GetCompare()[0].GetKey())
		}
		return string(h.history[i].Request.(*pb.RangeRequest).GetKey())
	}
	report, v := requests.CheckPorcupine(h.history, registers, time.Minute)
	if v == nil {
		v = requests.CheckRevisions(h.history)
	}
	if v != nil {
		h.t.Error(told(v))
	}
	h.t.Logf("%d requests, of which %d were judged, %d undecided, %d left out", len(h.history), report.Checked, report.Undecided, report.Skipped)
	if report.Checked < len(h.history)/2 {
		h.t.Error("too few requests could be judged")
	}
	for text, n := range h.errors {
		if stockEtcd {
			h.t.Logf("%d times a client was told: %s", n, text)
		} else {
			h.t.Errorf("%d times a client was told: %s", n, text)
		}
	}
}

// told is a violation with so much of its story as one can read: values are long.
func told(v *linearizability.Violation) error { return fmt.Errorf("%.3000s", v.Error()) }
