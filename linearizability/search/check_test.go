package search_test

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/search"
	"github.com/detcd/detcd/linearizability/search/searchtest"
)

var options = search.Options{MaxSteps: 2_000_000, StepsPerOperation: 20,
	Format: observed.FormatMessage}

func check(t testing.TB, h search.History) search.Result {
	return search.Check(t.Context(), h, options)
}

func verdict(r search.Result) string {
	switch {
	case r.Violation != nil:
		return "violation: " + r.Violation.Text
	case r.Undecided != "":
		return "undecided: " + r.Undecided
	}
	return "pass"
}

// sequential returns the history of one client of a correct cluster.
func sequential(t *testing.T, requests ...proto.Message) (h search.History) {
	t.Helper()
	state := searchtest.NewState()
	for i, request := range requests {
		response, err := searchtest.Apply(state, request)
		if err != nil {
			t.Fatal(err)
		}
		h.Operations = append(h.Operations, search.Operation{Client: "c", Call: int64(2*i+1) * 1e6,
			Return: int64(2*i+2) * 1e6, Request: request, Response: response})
	}
	return h
}

func put(key, value string) *pb.PutRequest {
	return &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
}

func get(key string) *pb.RangeRequest { return &pb.RangeRequest{Key: []byte(key)} }

func swap(key string, from int64, value string) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: searchtest.ModIs([]byte(key), from),
		Success: searchtest.Ops(put(key, value))}
}

func events(revisions ...int64) *pb.WatchResponse {
	response := new(pb.WatchResponse)
	for _, r := range revisions {
		response.Events = append(response.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{
			Key: []byte("k"), Value: fmt.Append(nil, r-1), CreateRevision: 2, ModRevision: r,
			Version: r - 1}})
	}
	return response
}

func at(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }

func TestCheck_NamesTheOperationsThatContradictEachOther(t *testing.T) {
	var requests []proto.Message
	for i := range 600 {
		requests = append(requests, put("k", fmt.Sprint(i+1)))
	}
	requests = append(requests, get("k"), swap("k", 601, "a"), swap("k", 602, "b"))
	old := events(301).Events[0].Kv
	for name, c := range map[string]struct {
		plant func(o []search.Operation)
		want  string
	}{
		"stale read": {func(o []search.Operation) {
			o[600].Response = &pb.RangeResponse{Header: at(600), Count: 1,
				Kvs: []*mvccpb.KeyValue{events(600).Events[0].Kv}}
		}, `Stale read: a response is of revision 600, but a client had seen revision 601 before the request was sent.
> c from 1.201000s to 1.202000s: range k → revision 600 count 1 k=599(v599,c2,m600)
  c from 1.199000s to 1.200000s: put k=600 → ok revision 601`},
		"lost write": {func(o []search.Operation) {
			o[600].Response.(*pb.RangeResponse).Kvs[0] = old
		}, `Lost write or stale read: a response of revision 601 shows k=300(v300,c2,m301), but the writes leave k=600(v600,c2,m601).
  c from 0.599000s to 0.600000s: put k=300 → ok revision 301
  c from 1.199000s to 1.200000s: put k=600 → ok revision 601
> c from 1.201000s to 1.202000s: range k → revision 601 count 1 k=300(v300,c2,m301)`},
		"lost update": {func(o []search.Operation) { o[602].Request = swap("k", 601, "b") },
			"Lost update: a transaction succeeded at revision 603, but the writes before it leave " +
				"k=a(v601,c2,m602), which fails its compare."},
		"shared revision": {func(o []search.Operation) { o[9].Response = o[8].Response },
			"Two writes have revision 10."},
		"half a response": {func(o []search.Operation) {
			o[601].Response.(*pb.TxnResponse).Responses = nil
		}, "The response does not answer each operation of its branch."},
	} {
		h := sequential(t, requests...)
		c.plant(h.Operations)
		got := check(t, h)
		if !strings.HasPrefix(verdict(got), "violation: "+c.want) ||
			len(got.Violation.Operations) > 4 {
			t.Errorf("%s: %s", name, verdict(got))
		}
	}
}

func TestCheck_Watches(t *testing.T) {
	created := func(revision int64) *pb.WatchResponse {
		return &pb.WatchResponse{Header: at(revision), Created: true}
	}
	progress := func(revision int64) *pb.WatchResponse {
		return &pb.WatchResponse{Header: at(revision)}
	}
	fragment := events(2)
	fragment.Fragment = true
	compacted := &pb.WatchResponse{Header: at(4), Canceled: true, CompactRevision: 4}
	type responses = []*pb.WatchResponse
	for name, c := range map[string]struct {
		start     int64
		responses responses
		want      string
	}{
		"all":              {2, responses{events(2, 3), events(4), progress(4)}, "pass"},
		"late":             {2, responses{events(2)}, "pass"},
		"from now":         {0, responses{created(3), events(4)}, "pass"},
		"a late header":    {0, responses{created(3), events(3, 4)}, "pass"},
		"fragments":        {2, responses{fragment, events(3)}, "pass"},
		"compacted":        {2, responses{created(4), compacted}, "pass"},
		"a gap":            {2, responses{events(2, 4)}, "Missed event: revision 3"},
		"a gap at first":   {0, responses{created(2), events(4)}, "Missed event: revision 3"},
		"early progress":   {2, responses{events(2), progress(3)}, "Missed event: revision 3"},
		"twice":            {2, responses{events(2), events(2)}, "received revision 2 after"},
		"before the start": {3, responses{events(2)}, "from before its start"},
		"never written":    {2, responses{events(2, 3, 4, 5)}, "which no write"},
	} {
		h := sequential(t, put("k", "1"), put("k", "2"), put("k", "3"))
		w := search.Watch{Request: &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: c.start}}
		for _, response := range c.responses {
			w.Deliveries = append(w.Deliveries, search.Delivery{At: 1e9, Response: response})
		}
		h.Watches = []search.Watch{w}
		if got := verdict(check(t, h)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestCheck_IsUndecidedWithoutAProof(t *testing.T) {
	h := sequential(t, put("k", "1"), put("k", "2"), get("k"))
	h.Operations = h.Operations[1:]
	if got := verdict(check(t, h)); !strings.Contains(got, "undecided: k=2(v2,c2,m3) is older") {
		t.Errorf("a key from before the history: %s", got)
	}

	// Any 15 of 30 puts explain the version, but there is a revision for only 14.
	h = sequential(t, get("k"), put("k", "first"), put("k", "last"), get("k"))
	h.Operations[2].Response = &pb.PutResponse{Header: at(17)}
	h.Operations[3].Response = &pb.RangeResponse{Header: at(17), Count: 1, Kvs: []*mvccpb.KeyValue{
		{Key: []byte("k"), Value: []byte("last"), CreateRevision: 2, ModRevision: 17, Version: 17}}}
	for i := range 30 {
		h.Operations = append(h.Operations, search.Operation{Request: put("k", fmt.Sprint(i))})
	}
	small := search.Options{MaxSteps: 10_000, Format: options.Format}
	if got := verdict(search.Check(t.Context(), h, small)); !strings.Contains(got, "its limit") {
		t.Errorf("a search beyond the limit: %s", got)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := verdict(search.Check(ctx, sequential(t, put("k", "1")), options))
	if got != "undecided: the check was interrupted" {
		t.Errorf("an interrupted check: %s", got)
	}
}

func TestDraw_KeysAndValuesStayText(t *testing.T) {
	h := sequential(t, put("<b>", "</script>"), get("<b>"))
	h.Operations[1].Response = &pb.RangeResponse{Header: at(2)}
	var page strings.Builder
	if err := check(t, h).Violation.Draw(&page); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(page.String(), `put \u003cb\u003e=\u003c/script\u003e`) ||
		!strings.Contains(page.String(), `no key \u0026lt;b\u0026gt;`) {
		t.Errorf("the page lacks the escaped operation or reason:\n%s", page.String())
	}
}

// Long histories are decided too, whether they are correct or have one old value near their end.
func TestCheck_DecidesLongHistories(t *testing.T) {
	for seed := range uint64(suite.Size(12, 60)) {
		config := searchtest.Config{Operations: 5000, Clients: 20, Keys: 8,
			Unknown: []float64{0.01, 0.05, 0.3}[seed%3], Foreign: []float64{0, 0.5}[seed/3%2],
			Watch: seed/6%2 == 0}
		h := searchtest.Generate(seed, config).History
		if got := verdict(check(t, h)); got != "pass" {
			t.Errorf("seed %d, %+v: %s", seed, config, got)
		}
		var found []*pb.RangeResponse
		for _, o := range h.Operations {
			r, _ := o.Response.(*pb.RangeResponse)
			if r.GetCount() == 1 && string(r.Kvs[0].Key) == "k0" {
				found = append(found, r)
			}
		}
		found[len(found)-1].Kvs = slices.Clone(found[len(found)/2].Kvs)
		if got := check(t, h); got.Violation == nil || len(got.Violation.Operations) > 10 {
			t.Errorf("seed %d, %+v, with an old value: %s", seed, config, verdict(got))
		}
	}
}

// BenchmarkCheck checks a million operations of 20 clients on shared keys, 1 % of unknown outcome.
// MiB is all memory that the process has obtained, including the history.
func BenchmarkCheck(b *testing.B) {
	for _, watch := range []bool{false, true} {
		b.Run(fmt.Sprint("watch=", watch), func(b *testing.B) {
			percent := debug.SetGCPercent(20) // the generator's garbage is not the subject
			h := searchtest.Generate(1, searchtest.Config{Operations: 1_000_000, Clients: 20, Keys: 8,
				Unknown: 0.01, Watch: watch}).History
			debug.SetGCPercent(percent)
			for b.Loop() {
				if got := verdict(check(b, h)); got != "pass" {
					b.Fatal(got)
				}
			}
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			b.ReportMetric(float64(memory.Sys>>20), "MiB")
		})
	}
}
