//go:build !race

package apiserver

import (
	"fmt"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// What a call costs on its way through the services and the admitter is bounded here in memory that
// it allocates: figures that are the same on every machine, however fast it is. Whoever makes a
// call dearer raises its bound, and says why. (The race detector has pools forget at random. So
// these tests are not built with it.)

// prompt is a member that answers puts at once. What its state machine takes for them is bounded there.
type prompt struct{ *apitest.Single }

// Ask implements Backend.
func (p prompt) Ask(waits []call.Wait) {
	if waits[0].Need.Kind != call.Propose {
		p.Single.Ask(waits)
		return
	}
	put := &pb.PutResponse{Header: &pb.ResponseHeader{Revision: 2}}
	waits[0].For.Resumed(call.Result{Applied: core.Applied{Response: put, Index: 9, Term: 2}})
}

// spent is what one of n calls allocates on average, after some that fill pools and grow buffers.
func spent(n int, call func()) (allocations, bytes float64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range n / 10 {
		call()
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range n {
		call()
	}
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n), float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// bound is the most that a call may allocate.
type bound struct{ allocations, bytes float64 }

func (b bound) hold(t *testing.T, what string, allocations, bytes float64) {
	t.Helper()
	t.Logf("%s: %.2f allocations, %.0f bytes", what, allocations, bytes)
	if allocations > b.allocations || bytes > b.bytes {
		t.Errorf("%s allocates %.2f times and %.0f bytes; at most %v times and %v bytes are allowed", what, allocations, bytes, b.allocations, b.bytes)
	}
}

// A put and a range of one key, from the request's bytes to those of the answer.
func TestCost_Calls(t *testing.T) {
	b := prompt{apitest.NewSingle()}
	key, value := []byte("/registry/pods/default/0123456789012"), make([]byte, 256)
	b.Put(string(key), string(value))
	all, l := linesTo(t, b, nil), new(line)
	for path, c := range map[string]struct {
		request proto.Message
		most    bound
	}{
		pb.KV_Range_FullMethodName: {&pb.RangeRequest{Key: key}, bound{13.4, 1910}},
		pb.KV_Put_FullMethodName:   {&pb.PutRequest{Key: key, Value: value}, bound{11.4, 1930}}, // with its time at places
	} {
		request := said(t, c.request)
		allocations, bytes := spent(5000, func() {
			if err := all.call(l, path, request); err != nil {
				t.Fatal(err)
			}
		})
		c.most.hold(t, path, allocations, bytes)
	}
}

// An event is told to a hundred streams. So what its put takes counts for little.
func TestCost_Event(t *testing.T) {
	const streams = 100
	b := apitest.NewSingle()
	all := linesTo(t, b, nil)
	prefix := &pb.WatchCreateRequest{Key: []byte("/k/"), RangeEnd: []byte("/k0")}
	create := said(t, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: prefix}})
	for range streams {
		all.begin(new(line), pb.Watch_Watch_FullMethodName, create)
	}
	value := string(make([]byte, 256))
	allocations, bytes := spent(500, func() {
		all.answers = 0
		b.Put("/k/1", value)
		all.until(func() bool { return all.answers == streams })
	})
	bound{3.4, 470}.hold(t, "an event", allocations/streams, bytes/streams)
}

func TestCost_KeepAlive(t *testing.T) {
	b := apitest.NewSingle()
	all, l := linesTo(t, b, nil), new(line)
	renew := said(t, &pb.LeaseKeepAliveRequest{ID: b.Grant(7)})
	all.begin(l, pb.Lease_LeaseKeepAlive_FullMethodName, nil)
	allocations, bytes := spent(5000, func() {
		l.request, all.answers = renew, 0
		l.owner.Wake()
		all.until(func() bool { return all.answers == 1 })
	})
	bound{14.4, 660}.hold(t, "a keep-alive", allocations, bytes)
}

// Decoding a list into messages would allocate several times for each key.
func TestCost_JSONList(t *testing.T) {
	b := apitest.NewSingle()
	srv, _ := listeningAPIServer(t, b, nil)
	for i := range 1000 {
		b.Put(fmt.Sprint("k", i), "v")
	}
	allocations, _ := spent(20, func() {
		w, body := httptest.NewRecorder(), strings.NewReader(`{"key":"aw==","range_end":"bA=="}`)
		srv.web.Main().ServeHTTP(w, httptest.NewRequest("POST", "/v3/kv/range", body))
		if !strings.HasSuffix(w.Body.String(), `"count":"1000"}`) {
			t.Fatal(w.Body)
		}
	})
	if allocations > 500 {
		t.Errorf("a list of 1,000 keys allocates %.0f times", allocations)
	}
}
