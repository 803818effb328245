package apiserver

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/frontend"
)

var deleteAll = &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}}

// watchAll watches the keys of a packedStore, with their previous values.
func watchAll(t *testing.T, client pb.WatchClient, fragment bool, options ...grpc.CallOption) watcher {
	t.Helper()
	s, err := client.Watch(apitest.TimeoutContext(t), append(options, grpc.MaxCallRecvMsgSize(math.MaxInt32))...)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{s, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true, Fragment: fragment})
	return w
}

func TestWatch_ALargeRevision(t *testing.T) {
	for _, apiServer := range []string{"grpc", "gzip", "gateway"} {
		for _, test := range []struct{ tight, fragment bool }{{}, {tight: true}, {tight: true, fragment: true}} {
			t.Run(fmt.Sprintf("%s %+v", apiServer, test), func(t *testing.T) {
				s := newPackedStore(t)
				srv, address := openedServer(t, s.Single, func(c *Config) {
					if test.tight {
						c.MemoryLimit = func() int64 { return 1 }
						if apiServer == "gzip" { // minPoolBytes would hold that
							c.poolBytes = 8 << 20
						}
					}
				})
				t.Cleanup(func() { closed(srv, apitest.TimeoutContext(t)) })
				client, options := pb.NewWatchClient(bare(t, address)), []grpc.CallOption(nil)
				switch apiServer {
				case "gzip":
					options = append(options, grpc.UseCompressor("gzip"))
				case "gateway":
					client = pb.NewWatchClient(&srv.inProcess)
				}
				w := watchAll(t, client, test.fragment, options...)
				s.Apply(deleteAll)
				if test.tight && !test.fragment && apiServer == "gzip" { // Go clients may hide a cancellation
					if _, err := w.Recv(); !strings.Contains(fmt.Sprint(err), "no memory") {
						t.Errorf("the stream ends with %v", err)
					}
					return
				}
				r := w.next()
				if test.tight && !test.fragment && apiServer == "gateway" {
					if !r.Canceled || !strings.Contains(r.CancelReason, "no memory") {
						t.Errorf("%d events, reason %q", len(r.Events), r.CancelReason)
					}
					return
				}
				if r.Fragment != test.fragment {
					t.Errorf("fragment: %v", r.Fragment)
				}
				events := r.Events
				for r.Fragment {
					r = w.next()
					events = append(events, r.Events...)
				}
				if len(events) != len(s.values) || r.Header.Revision != events[0].Kv.ModRevision {
					t.Fatalf("%d events, header %v", len(events), r.Header)
				}
				for i, e := range events {
					if !bytes.Equal(e.PrevKv.Value, s.values[i]) {
						t.Fatalf("event %d has another value", i)
					}
				}
				if rev := s.Put("k", "later"); w.next().Header.Revision != rev {
					t.Error("the next revision is not told next")
				}
			})
		}
	}
}

// A client that does not read a large revision holds back no compaction.
func TestWatch_ALargeRevisionIsNotPinnedForEver(t *testing.T) {
	s := newPackedStore(t)
	srv, address := openedServer(t, s.Single, func(c *Config) { c.largePinned = time.Millisecond })
	t.Cleanup(func() { closed(srv, apitest.TimeoutContext(t)) })
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	w := watchAll(t, pb.NewWatchClient(conn), false)
	s.Apply(deleteAll)
	ctx, cancel := context.WithTimeout(t.Context(), frontend.DefaultLargePinned*3/4)
	defer cancel()
	apitest.Until(t, ctx, "events wait", func() bool { return srv.frontend.Watches.Pending.Load() > 0 })
	s.Apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: s.Put("x", "")}})
	apitest.Until(t, ctx, "no view is pinned", func() bool {
		others := 0
		s.InTurn(func() { others, _ = s.Machine.PinnedViews() })
		return others == 0
	})
	// Both codes make etcd's client watch again. gRPC says Internal of a message that is cut off.
	if r, err := w.Recv(); status.Code(err) != codes.Unavailable && status.Code(err) != codes.Internal {
		t.Errorf("%d events, error %v", len(r.GetEvents()), err)
	}
}
