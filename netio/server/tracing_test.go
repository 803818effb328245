package server

import (
	"context"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

// spanCollector takes what members send.
type spanCollector struct {
	collector.UnimplementedTraceServiceServer
	mu    sync.Mutex
	spans []collected
}

type collected struct {
	*tracepb.Span
	member string
}

// Export implements collector.TraceServiceServer.
func (c *spanCollector) Export(_ context.Context, r *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range r.GetResourceSpans() {
		member := ""
		for _, a := range of.GetResource().GetAttributes() {
			if a.GetKey() == "service.instance.id" {
				member = a.GetValue().GetStringValue()
			}
		}
		for _, scope := range of.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				c.spans = append(c.spans, collected{s, member})
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// newCollector returns a collector and its address.
func newCollector(t *testing.T) (*spanCollector, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c, s := &spanCollector{}, grpc.NewServer()
	collector.RegisterTraceServiceServer(s, c)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return c, l.Addr().String()
}

// A client's trace goes on in the member that it asks, and in all others, which tell how long their disks took. What no client traces is not traced.
func TestTracing_MembersTellOfOneWriteInOneTrace(t *testing.T) {
	c, address := newCollector(t)
	servers := startThree(t, func(c *config.Member) { c.Tracing.Address, c.Tracing.Service = address, "store" })
	const id, parent = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	awaitNewestFormat(t, servers[1])
	traced := metadata.AppendToOutgoingContext(ctx, "traceparent", "00-"+id+"-"+parent+"-01")
	if _, err := dial(t, servers[1]).Put(traced, "traced", "1"); err != nil {
		t.Fatal(err)
	}
	if _, err := dial(t, servers[1]).Put(ctx, "not traced", "1"); err != nil {
		t.Fatal(err)
	}
	for _, s := range servers { // all have applied it
		if _, err := dial(t, s).Get(ctx, "traced"); err != nil {
			t.Fatal(err)
		}
	}
	// An example in the metrics leads to the trace.
	if text := openMetrics(t, servers[1]); !strings.Contains(text, `trace_id="`+id+`"`) || !strings.Contains(text, "\netcd_server_health_success 0") {
		t.Errorf("no example, or another name, in %.5000s", text)
	}
	for _, s := range servers { // a stop sends what is left
		_ = s.Close(ctx)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	whole := map[string]string{} // from the id of a span to its name
	for _, s := range c.spans {
		if text := hex.EncodeToString(s.TraceId); text != id {
			t.Errorf("a span %s of %s in trace %s", s.Name, s.member, text)
		}
		whole[hex.EncodeToString(s.SpanId)] = s.Name
	}
	whole[parent] = "client"
	var told []string
	for _, s := range c.spans {
		told = append(told, s.member+": "+whole[hex.EncodeToString(s.ParentSpanId)]+" > "+s.Name)
		if s.EndTimeUnixNano < s.StartTimeUnixNano {
			t.Errorf("%s ends before it begins", s.Name)
		}
	}
	put := "etcdserverpb.KV/Put"
	// There may be more: a member without an answer sends a request again, and a client does.
	for _, want := range []string{
		"m0: raft > apply",
		"m1: client > " + put, "m1: " + put + " > door", "m1: " + put + " > queue", "m1: " + put + " > raft", "m1: raft > apply", "m1: " + put + " > answer",
		"m2: raft > apply",
	} {
		if !slices.Contains(told, want) {
			t.Errorf("nobody told %q, but:\n%s", want, strings.Join(told, "\n"))
		}
	}
	// The slowest member may apply the entry before its own fsync.
	syncs := slices.DeleteFunc(slices.Clone(told), func(s string) bool {
		return !strings.HasSuffix(s, "raft > sync")
	})
	if len(syncs) < 2 {
		t.Errorf("no quorum told of its fsync:\n%s", strings.Join(told, "\n"))
	}
}

// A collector that is not there delays nobody, neither at work nor at the end.
func TestTracing_NeedsNoCollector(t *testing.T) {
	c := loopback(t)
	c.Tracing.Address, c.Tracing.PerMillion = reserve(t).Host, 1000000
	s := start(t, c)
	if _, err := dial(t, s).Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(bounded(t)); err != nil {
		t.Error(err)
	}
}

func openMetrics(t *testing.T, s *Server) string {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, "http://"+s.ClientAddr().String()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "application/openmetrics-text;version=1.0.0")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
