package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// kind is a kind of call that reads all keys from one on.
type kind struct {
	name, method, route string
	request             func(key []byte) proto.Message
	// large says that its answer is refused where there is no memory.
	large bool
}

func allFrom(key []byte) *pb.RangeRequest { return &pb.RangeRequest{Key: key, RangeEnd: []byte{0}} }

func listing(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: allFrom(key)}}
}

var kinds = []kind{
	{"a list", pb.KV_Range_FullMethodName, "kv/range", func(k []byte) proto.Message { return allFrom(k) }, true},
	{"a list in a transaction", pb.KV_Txn_FullMethodName, "kv/txn", func(k []byte) proto.Message {
		return &pb.TxnRequest{Success: []*pb.RequestOp{listing(k)}}
	}, true},
	{"a list beside a put", pb.KV_Txn_FullMethodName, "kv/txn", func(k []byte) proto.Message {
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}
		return &pb.TxnRequest{Success: []*pb.RequestOp{put, listing(k)}}
	}, true},
	{"a comparison of many keys", pb.KV_Txn_FullMethodName, "kv/txn", func(k []byte) proto.Message {
		return &pb.TxnRequest{Compare: []*pb.Compare{{Key: k, RangeEnd: []byte{0}, TargetUnion: &pb.Compare_Version{}}}}
	}, false},
	{"a delete with prev_kv", pb.KV_DeleteRange_FullMethodName, "kv/deleterange", func(k []byte) proto.Message {
		return &pb.DeleteRangeRequest{Key: k, RangeEnd: []byte{0}, PrevKv: true}
	}, true},
	{"a sorted stream", pb.KV_RangeStream_FullMethodName, "", func(k []byte) proto.Message {
		r := allFrom(k)
		r.SortOrder = pb.RangeRequest_DESCEND
		return r
	}, true},
	{"a backup", pb.Maintenance_Snapshot_FullMethodName, "maintenance/snapshot", func([]byte) proto.Message {
		return &pb.SnapshotRequest{}
	}, false},
	{"a watch from the past", pb.Watch_Watch_FullMethodName, "watch", func(k []byte) proto.Message {
		create := &pb.WatchCreateRequest{Key: k, RangeEnd: []byte{0}, StartRevision: 1}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	}, false},
	{"a search", inspectpb.Inspect_Find_FullMethodName, "detcd/find", func(k []byte) proto.Message {
		return &inspectpb.FindRequest{Prefix: k}
	}, false},
}

// onlyCreated reports whether an answer just confirms a watch, which takes no turn.
func (k kind) onlyCreated(answer string) bool {
	return k.route == "watch" && len(answer) < 250 && !strings.Contains(answer, "etcdserver") &&
		!strings.Contains(answer, "grpc:")
}

// entryPoint makes a call, and returns its first answer as a text, or its error. For a watch that
// is the first after its creation.
type entryPoint func(t *testing.T, ctx context.Context, address string, k kind, request proto.Message) string

func byGRPC(options ...grpc.CallOption) entryPoint {
	return func(t *testing.T, ctx context.Context, address string, k kind, request proto.Message) string {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, k.method, options...)
		answer := new(emptypb.Empty)
		if err == nil {
			_ = s.SendMsg(request) // RecvMsg says what is wrong
			err = s.RecvMsg(answer)
		}
		if err == nil && k.onlyCreated(string(answer.ProtoReflect().GetUnknown())) {
			err = s.RecvMsg(answer)
		}
		return fmt.Sprintf("%s%s", status.Convert(err).Message(), answer.ProtoReflect().GetUnknown())
	}
}

func byJSON(t *testing.T, ctx context.Context, address string, k kind, request proto.Message) string {
	body := strings.NewReader(protojson.Format(request))
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/v3/"+k.route, body)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	first := make([]byte, 1<<10)
	n, _ := io.ReadAtLeast(resp.Body, first, 1)
	if k.onlyCreated(string(first[:n])) {
		n, _ = io.ReadAtLeast(resp.Body, first, 1)
	}
	return string(first[:n])
}

func byWebsocket(t *testing.T, _ context.Context, address string, k kind, request proto.Message) string {
	c, _, err := apitest.Socket(t, "ws://"+address+"/v3/"+k.route, nil)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	b, _ := protojson.Marshal(request)
	_ = c.WriteMessage(1, b) // the answer says what is wrong
	_, answer, err := c.ReadMessage()
	if err == nil && k.onlyCreated(string(answer)) {
		_, answer, err = c.ReadMessage()
	}
	return fmt.Sprintf("%s %v", answer, err)
}

// tinyPool is smaller than a response with all keys of filled.
const tinyPool = 128 << 10

// filled returns a member with 3 MB in the keys that begin with k.
func filled() *apitest.Single {
	b := apitest.NewSingle()
	for i := range 3000 {
		b.Put(fmt.Sprintf("k%04d", i), strings.Repeat("v", 1000))
	}
	return b
}

// measured is the sum of the series of a metric.
func measured(t testing.TB, r *prometheus.Registry, name string) (sum float64) {
	all, err := r.Gather()
	if err != nil {
		t.Error(err)
	}
	for _, family := range all {
		for _, m := range family.GetMetric() {
			if family.GetName() == name {
				sum += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// tracer traces all calls, for a collector that takes none.
func tracer(t *testing.T) *tracing.Tracer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	collector := grpc.NewServer()
	go func() { _ = collector.Serve(l) }()
	all, err := tracing.New(config.Tracing{Address: l.Addr().String(), PerMillion: 1e6})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = all.Close(context.Background()) // the collector refuses
		collector.Stop()
	})
	return all
}

// Each kind of call finds the same limits, rights and turns, by whichever way it comes in.
func TestProtocols_HaveTheSameRules(t *testing.T) {
	for way, ask := range map[string]entryPoint{
		"gRPC": byGRPC(), "traced": byGRPC(), "gzip": byGRPC(grpc.UseCompressor("gzip")),
		"JSON": byJSON, "websocket": byWebsocket,
	} {
		for _, k := range kinds {
			if k.route == "" && (way == "JSON" || way == "websocket") {
				continue // etcd has no route for it
			}
			t.Run(way+"/"+k.name, func(t *testing.T) {
				t.Parallel()
				b, registry := filled(), prometheus.NewRegistry()
				configure := func(c *Config) {
					if c.Limits.MaxRequestBytes = 1 << 10; way == "traced" {
						c.Tracer = tracer(t)
					}
				}
				d, ample := listeningAPIServer(t, b, func(c *Config) {
					configure(c)
					c.Registry = registry
				})
				address := ample
				told := func(key []byte) string { return ask(t, apitest.TimeoutContext(t), address, k, k.request(key)) }
				refused := func(rule string, key []byte, with string) {
					before := b.Status().Applied
					if got := told(key); !strings.Contains(got, with) || b.Status().Applied != before {
						t.Errorf("%s: told %.200q, want %q and no effect", rule, got, with)
					}
				}
				if huge := bytes.Repeat([]byte("k"), 600<<10); proto.Size(k.request(huge)) > 0 {
					refused("size", huge, "larger than max")
				}
				if k.large {
					address = listenAPIServer(t, b, func(c *Config) {
						configure(c)
						c.MemoryLimit, c.poolBytes = func() int64 { return 1 }, tinyPool
					})
					refused("memory", []byte("k"), "short of memory")
					address = ample
				}

				leave := takePermits(t, d)
				defer leave()
				answer := make(chan string, 1)
				go func() { answer <- told([]byte("k")) }()
				if k.name != "a backup" && k.route != "watch" { // these have their own permits
					apitest.Until(t, apitest.TimeoutContext(t), "it waits for its turn", func() bool {
						return measured(t, registry, "detcd_waiting_requests") == 1
					})
					leave()
				}
				if got := <-answer; strings.Contains(got, "error") || strings.Contains(got, "detcd:") || got == "" {
					t.Errorf("in its turn: told %.200q", got)
				}

				leave()
				switchAuthOn(t, b)
				refused("rights", []byte("k"), "user name is empty")
			})
		}
	}
}

func switchAuthOn(t *testing.T, b *apitest.Single) {
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "hash"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "root"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthEnable: &pb.AuthEnableRequest{}, Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "a key"}},
	} {
		statemachine.MemberCaller.Sign(r)
		if err := b.Apply(r).Err; err != nil {
			t.Fatal(err)
		}
	}
}

// Else a client that reads page after page is refused for the pages that it has read.
func TestCalls_ReturnTheMemoryOfAnAnswerThatIsSent(t *testing.T) {
	d, address := listeningAPIServer(t, filled(), nil)
	kv := pb.NewKVClient(apitest.Dial(t, address).ActiveConnection())
	if _, err := kv.Range(apitest.TimeoutContext(t), allFrom([]byte("k"))); err != nil {
		t.Error(err)
	}
	awaitUnused(t, d, serve.LargeReads)
}

// A bug in answering a call costs that call. What it has held is given back.
func TestCalls_ABugCostsOneOfThem(t *testing.T) {
	b, bug, registry := filled(), new(buggy), prometheus.NewRegistry()
	core, logged := observer.New(zap.ErrorLevel)
	d, address := openedAPIServer(t, b, func(c *Config) {
		c.Registry, c.Logger, c.Secrets, c.Recorder = registry, zap.New(core), bug, bug
	})
	defer d.Close(context.Background())
	conn, ctx := bare(t, address), apitest.TimeoutContext(t)
	callBoth := func() [2]error {
		_, add := pb.NewAuthClient(conn).UserAdd(ctx,
			&pb.AuthUserAddRequest{Name: "a", Password: "b"})
		_, report := inspectpb.NewInspectClient(conn).Report(ctx, new(inspectpb.ReportRequest))
		return [2]error{add, report}
	}
	bugs := 0
	for range runtime.GOMAXPROCS(0) + 1 { // more than there are permits
		for _, err := range callBoth() {
			if bugs++; status.Code(err) != codes.Internal {
				t.Errorf("error %v", err)
			}
		}
	}
	lines := logged.All()
	if n := measured(t, registry, "detcd_call_panics_total"); int(n) != bugs || len(lines) != bugs ||
		!strings.Contains(fmt.Sprint(lines[0].ContextMap()["stack"]), "(*buggy).Hash") {
		t.Errorf("%v bugs are counted, and the log has %v", n, lines)
	}
	bug.fixed.Store(true)
	if errs := callBoth(); errs != [2]error{} {
		t.Errorf("afterwards: %v", errs)
	}
	b.InTurn(func() {
		if n, _ := b.Machine.PinnedViews(); n != 0 {
			t.Errorf("%d views are still held", n)
		}
	})
}

// buggy has a bug in the work of UserAdd, which holds a permit, and of Report, which pins a view.
type buggy struct {
	apitest.Secrets
	call.Recorder
	fixed atomic.Bool
}

func (b *buggy) check() {
	if !b.fixed.Load() {
		panic(errors.New("a bug"))
	}
}

func (b *buggy) Hash(password string, current []byte) ([]byte, error) {
	b.check()
	return b.Secrets.Hash(password, current)
}

func (b *buggy) Report() *inspectpb.ReportResponse {
	b.check()
	return new(inspectpb.ReportResponse)
}
