package e2e

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// smallGet is a call that any member answers at once.
var smallGet = &pb.RangeRequest{Key: []byte("none"), Serializable: true}

// atOnce makes n calls at the same time, and tells how many of them have failed in which way.
func atOnce(t *testing.T, what string, n int, call func(ctx context.Context, i int) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = call(ctx, i) })
	}
	all.Wait()
	failed := map[string]int{}
	for _, err := range errs {
		if err != nil {
			failed[err.Error()]++
		}
	}
	for why, count := range failed {
		t.Errorf("%d of %d %s: %s", count, n, what, why)
	}
}

// putValues writes so many keys below a prefix, with values of that size.
func putValues(t *testing.T, client *clientv3.Client, prefix string, n, size int) {
	t.Helper()
	atOnce(t, "puts", n, func(ctx context.Context, i int) error {
		_, err := client.Put(ctx, fmt.Sprint(prefix, i), strings.Repeat("v", size))
		return err
	})
}

// etcd has a rule for pings only without TLS, and clients are set up accordingly.
func TestConnection_PingsWithTLS(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	a := tlstest.NewAuthority(t, "authority")
	m := startSecure(t, a)
	m.tls = &tls.Config{RootCAs: a.Pool()}
	c := dialFrames(t, m, 1<<16)
	for range 10 {
		c.WritePing(false, [8]byte{})
	}
	c.succeeds("a call after ten pings", c.call("KV/Range", smallGet, ":scheme", "https"))
}

func TestConnection_ClientsOfOtherLanguages(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := dialFrames(t, startCluster(t, 1).members[0], 1<<16)
	// With a number that Java reads as negative, grpc-java's OkHttp transport never sends a call.
	if n := c.Settings[http2.SettingMaxConcurrentStreams]; n > math.MaxInt32 {
		t.Errorf("the member allows %d streams", n)
	}
	for _, field := range [][]string{
		{":authority", ""}, {":scheme", "-"}, {"te", "trailers, deflate"},
		{"keep-alive", "timeout=5"}, {"transfer-encoding", "chunked"},
	} {
		c.succeeds(fmt.Sprintf("a call with %q", field), c.call("KV/Range", smallGet, field...))
	}
}

// The member has no majority, so the puts wait until their time is over.
func TestConnection_CallsThatTimeOutKeepNoOthersOut(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 2)
	m := c.leader()
	conn := dialRaw(t, m)
	kv := pb.NewKVClient(conn)
	watch, err := pb.NewWatchClient(conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.others(m)[0].kill()
	for range 3 {
		atOnce(t, "puts", 1500, func(ctx context.Context, _ int) error {
			ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			defer cancel()
			if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}); err == nil {
				return fmt.Errorf("acknowledged without a majority")
			}
			return nil
		})
		atOnce(t, "serializable gets", 20, func(ctx context.Context, _ int) error {
			_, err := kv.Range(ctx, smallGet)
			return err
		})
	}
	watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
	if r, err := watch.Recv(); err != nil || !r.Created {
		t.Errorf("a watch stream of the connection: %v, %v", r, err)
	}
}

// A program ends all its watches and goes on, all in one write.
func TestConnection_ManyCancelsKeepNoOthersOut(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := dialFrames(t, startCluster(t, 1).members[0], 1<<16)
	var watches, puts []uint32
	for range 15_000 {
		watches = append(watches, c.open("Watch/Watch"))
	}
	c.succeeds("a call beside the watches", c.call("KV/Range", smallGet))
	for _, id := range watches {
		c.WriteRSTStream(id, http2.ErrCodeCancel)
	}
	for range 600 {
		puts = append(puts, c.call("KV/Put", &pb.PutRequest{Key: []byte("k")}))
	}
	for _, id := range puts {
		if c.succeeds("a put after the cancels", id); t.Failed() {
			return
		}
	}
}

// Proxies have wide windows. Then it is the socket that holds large answers back.
func TestConnection_RenewalsAreHeardWhileAnswersWait(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	client := newClient(t, m)
	putValues(t, client, "large", 1, 60_000)
	const ttl = 600
	lease, err := client.Grant(t.Context(), ttl)
	if err != nil {
		t.Fatal(err)
	}
	left := func(least, most int64) error {
		r, err := client.TimeToLive(t.Context(), lease.ID)
		if err == nil && (r.TTL < least || r.TTL > most) {
			err = fmt.Errorf("%d s are left", r.TTL)
		}
		return err
	}
	c := dialFrames(t, m, 16<<20)
	renewals := c.open("Lease/LeaseKeepAlive")
	for range 200 {
		c.call("KV/Range", &pb.RangeRequest{Key: []byte("large0")})
	}
	c.Flush()
	eventually(t, "the answers have had their time", func() error { return left(0, ttl-2) })
	c.call("KV/Range", smallGet) // by which the reader finds the output full
	c.Flush()
	eventually(t, "the lease gets older", func() error { return left(0, ttl-3) })
	c.send(renewals, &pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}, false)
	c.Flush()
	eventually(t, "the lease is renewed", func() error { return left(ttl-2, ttl) })
}

// The client of four watch streams sends requests and reads nothing, until it can send no more.
func TestConnection_StreamsThatAreNotReadHoldUpNoOthers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	conn := dialRaw(t, startCluster(t, 1).members[0])
	ctx, cancel := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	var sent atomic.Int64
	again := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, 200), WatchId: 7}}}
	for range 4 {
		s, err := pb.NewWatchClient(conn).Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		senders.Go(func() {
			for s.Send(again) == nil {
				sent.Add(1)
			}
		})
	}
	for last := int64(-1); sent.Load() != last; time.Sleep(500 * time.Millisecond) {
		last = sent.Load()
	}
	atOnce(t, "puts", 30, func(ctx context.Context, _ int) error {
		ctx, cancel := context.WithTimeout(ctx, suite.Timeout())
		defer cancel()
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 100<<10)})
		return err
	})
}

// Go's client says DeadlineExceeded for a reset. For a status within a message it says
// "Internal: unexpected EOF".
func TestConnection_ListsThatMeetTheirDeadlineWhileTheyAreSent(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	putValues(t, newClient(t, m), "large", 4, 50_000)
	c := dialFrames(t, m, 1000)
	var lists []uint32
	for i := range 100 {
		lists = append(lists, c.call("KV/Range", &pb.RangeRequest{Key: []byte("large"), RangeEnd: []byte("largf")},
			"grpc-timeout", fmt.Sprint(500_000+100*i, "u")))
	}
	c.Flush()
	time.Sleep(time.Second)
	c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	for _, id := range lists {
		a := c.answer(id)
		whole := len(a.Body) >= 5 && len(a.Body) == 5+int(binary.BigEndian.Uint32(a.Body[1:]))
		if !(a.End() == "reset CANCEL" || a.End() == "status 0" && whole || a.End() == "status 4" && len(a.Body) == 0) {
			t.Fatalf("a list ends with %s after %d bytes", a.End(), len(a.Body))
		}
	}
}
