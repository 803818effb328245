package requestlog

import (
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/watch"
)

// lineOf returns the line of a call, or "".
func lineOf(mode, prefix, user string, message any, err error) string {
	core, logged := observer.New(zap.InfoLevel)
	l := New(&config.Member{RequestLog: mode, RequestLogPrefix: prefix, Logger: zap.New(core)})
	c := l.Begin("/method", nil, user, time.Now())
	c.Received(message, 1)
	c.End(status.Convert(err))
	l.Flush()
	if logged.Len() == 0 {
		return ""
	}
	return string(logged.All()[0].ContextMap()["call"].(json.RawMessage))
}

func get(key, end string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
}

// nestedDeletes returns a transaction that deletes a range often, and then the key /a/last.
func nestedDeletes(key, end string) *pb.TxnRequest {
	op := func(key, end string) *pb.RequestOp {
		r := &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	ops := append(slices.Repeat([]*pb.RequestOp{op(key, end)}, 500), op("/a/last", ""))
	inner := &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}
	return &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: inner}}}
}

func TestLog_Selects(t *testing.T) {
	denied := rpctypes.ErrGRPCPermissionDenied
	for _, c := range []struct {
		mode    string
		message any
		err     error
		want    string // part of the line, or "" for no line
	}{
		{"all", get("/a/k", ""), nil, `"key":"/a/k"`},
		{"all", get("/a", ""), nil, ""},
		{"all", get("/", "/a/"), nil, ""},
		{"all", get("/", "/a/\x00"), nil, `"end":"/a/%00"`},
		{"all", get("\x00", "\x00"), nil, `"end":"%00"`},
		{"all", get("/a0", "\x00"), nil, ""},
		{"all", &inspectpb.FindRequest{}, nil, `"key":"","end":"%00"`},
		{"all", &pb.SnapshotRequest{}, nil, "OK"},
		{"all", get("/a/", ""), status.Error(codes.Internal, "a value"), `"Internal","revision"`},
		{"writes", get("/a/k", ""), nil, ""},
		{"writes", get("/a/k", ""), denied, `"denied":true`},
		{"writes", &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("/a/")}}}, nil, ""},
		{"writes", nestedDeletes("b", ""), nil, `/a/last","branch":"failure"}],"omitted-keys":500`},
		{"writes", &v3lockpb.LockRequest{Name: []byte("/a")}, nil, `"key":"/a/","end":"/a0"`},
		{"writes", &pb.MemberRemoveRequest{ID: 255}, nil, `"member":"ff"`},
		{"denials", &pb.MemberRemoveRequest{}, rpctypes.ErrGRPCNoLeader, ""},
		{"denials", get("b", ""), denied, ""},
	} {
		line := lineOf(c.mode, "/a/", "", c.message, c.err)
		if !strings.Contains(line, c.want) || c.want == "" && line != "" {
			t.Errorf("%s, %.100v: got %q, want %q", c.mode, c.message, line, c.want)
		}
	}
}

func TestSentWatch_CountsASharedEvent(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	l := New(&config.Member{RequestLog: "all", Logger: zap.New(core)})
	c := l.Begin("/method", nil, "", time.Now())
	c.requestWatch(&pb.WatchCreateRequest{Key: []byte("k")}, 1)
	c.SentWatch([]watch.Response{
		{Created: true},
		{Events: make([]byte, 6), Shared: [][]byte{make([]byte, 9000)}},
		{Canceled: true},
	}, 0)
	l.Flush()
	line := string(logged.All()[logged.Len()-1].ContextMap()["call"].(json.RawMessage))
	if !strings.Contains(line, `"response-bytes":9006`) {
		t.Error(line)
	}
}

func TestLine_IsBounded(t *testing.T) {
	huge := strings.Repeat("\xff", 1<<20)
	for size := range maxTextBytes + 2 {
		txn := nestedDeletes(huge[:size], huge)
		line := lineOf("all", "", huge, txn, rpctypes.ErrGRPCAuthFailed)
		if len(line) > 8<<10 || !json.Valid([]byte(line)) || !strings.Contains(line, truncated) {
			t.Fatalf("%d bytes: %s", len(line), line)
		}
	}
}

func TestLine_KeepsEveryByte(t *testing.T) {
	for b := range 256 {
		key := "é\u202e%41" + string([]byte{byte(b)})
		var line struct{ Keys []struct{ Key string } }
		err := json.Unmarshal([]byte(lineOf("all", "", "", get(key, ""), nil)), &line)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := url.PathUnescape(line.Keys[0].Key)
		if got != key || !strings.HasPrefix(line.Keys[0].Key, "é%E2") {
			t.Errorf("%q is logged as %q", key, line.Keys[0].Key)
		}
	}
}

func BenchmarkPut(b *testing.B) {
	l := New(&config.Member{RequestLog: "all", Logger: zap.NewNop()})
	remote := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 50000}
	put := &pb.PutRequest{Key: []byte("/registry/pods/default/web-0")}
	start := time.Now()
	b.ReportAllocs()
	for b.Loop() {
		c := l.Begin(pb.KV_Put_FullMethodName, remote, "app", start)
		c.Received(put, 8<<10)
		c.End(nil)
	}
}
