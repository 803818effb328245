package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/namespace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// txnLog is a KV service that writes transactions down.
type txnLog struct {
	pb.KVClient
	txns []string
	// Transactions of more than maxOps operations fail with refusal, unless that is nil.
	maxOps  int
	refusal error
	refused int
}

func (l *txnLog) Put(
	_ context.Context, r *pb.PutRequest, _ ...grpc.CallOption,
) (*pb.PutResponse, error) {
	l.txns = append(l.txns, fmt.Sprintf("%s=%s ", r.Key, r.Value))
	return &pb.PutResponse{}, nil
}

func (l *txnLog) Txn(_ context.Context, r *pb.TxnRequest, _ ...grpc.CallOption) (*pb.TxnResponse, error) {
	if l.refusal != nil && len(r.Success) > l.maxOps {
		l.refused++
		return nil, l.refusal
	}
	line := ""
	for _, op := range r.Success {
		if put := op.GetRequestPut(); put != nil {
			line += fmt.Sprintf("%s=%s ", put.Key, put.Value)
		} else {
			line += fmt.Sprintf("-%s ", op.GetRequestDeleteRange().Key)
		}
	}
	l.txns = append(l.txns, line)
	return &pb.TxnResponse{}, nil
}

func event(revision int64, key, value string) *clientv3.Event {
	e := &clientv3.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), ModRevision: revision}}
	if value == "" {
		e.Type = clientv3.EventTypeDelete
	}
	return e
}

func TestMirror_ATransactionForEachRevision(t *testing.T) {
	log := &txnLog{}
	m := &mirrorer{flags: &mirrorFlags{maxTxnOps: 2, prefix: "a/", destPrefix: "b/"}, dest: clientv3.NewKVFromKVClient(log, nil)}
	m.leases = newMirrorLeases(nil, nil, nil)
	err := m.applyEvents(context.Background(), []*clientv3.Event{
		event(5, "a/1", "x"), event(6, "a/1", "y"), event(6, "a/2", ""), event(6, "a/3", "z"), event(7, "a/a/", "x"),
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"b/1=x ", "b/1=y -b/2 ", "b/3=z ", "b/a/=x "}
	if !slices.Equal(log.txns, want) {
		t.Errorf("%q, want %q", log.txns, want)
	}
	if n := m.total.Load(); n != 5 {
		t.Errorf("%d keys counted, want 5", n)
	}
}

func TestMirror_CopiesInTransactions(t *testing.T) {
	const all, halves = "a=1 b=1 c=1 d=1 |e=1 ", "a=1 b=1 |c=1 d=1 |e=1 "
	for _, c := range []struct {
		keys    string
		refusal error
		want    string
	}{
		{"a b c d e", nil, all},
		{"a b c d e", rpctypes.ErrGRPCTooManyOps, halves},
		{"a b c d e", rpctypes.ErrGRPCRequestTooLarge, halves},
		{"a b c d e", status.Error(codes.ResourceExhausted, "larger than max"), halves},
		{"a b c d e", rpctypes.ErrGRPCPermissionDenied, ""},
		{"/a /registry/a /registry/b a b", nil, "/a=1 |/registry/a=1 |/registry/b=1 |a=1 b=1 "},
	} {
		log := &txnLog{maxOps: 2, refusal: c.refusal}
		m := &mirrorer{flags: &mirrorFlags{maxTxnOps: 4}, dest: clientv3.NewKVFromKVClient(log, nil)}
		var kvs []*mvccpb.KeyValue
		for key := range strings.FieldsSeq(c.keys) {
			kvs = append(kvs, &mvccpb.KeyValue{Key: []byte(key), Value: []byte("1")})
		}
		err := m.copyKeys(t.Context(), kvs)
		got := strings.Join(log.txns, "|")
		if got != c.want || (err != nil) != (c.want == "") || err == nil && m.total.Load() != 5 {
			t.Errorf("%+v: wrote %q, counted %d, %v", c, got, m.total.Load(), err)
		}
	}
}

// The client library logs each refusal.
func TestMirror_RemembersTheDestinationsLimit(t *testing.T) {
	const pages, keys = 3, 1000
	for _, limit := range []int{1, 20} {
		log := &txnLog{maxOps: limit, refusal: rpctypes.ErrGRPCTooManyOps}
		dest := clientv3.NewKVFromKVClient(log, nil)
		m := &mirrorer{flags: &mirrorFlags{maxTxnOps: 128}, dest: dest}
		page := slices.Repeat([]*mvccpb.KeyValue{{Key: []byte("k")}}, keys)
		for range pages {
			if err := m.copyKeys(t.Context(), page); err != nil {
				t.Fatal(err)
			}
		}
		if log.refused > 7 || m.total.Load() != pages*keys {
			t.Errorf("limit %d: %d refusals for %d keys", limit, log.refused, m.total.Load())
		}
	}
}

func TestMirror_Names(t *testing.T) {
	for _, c := range []struct {
		flags mirrorFlags
		want  string
	}{
		{mirrorFlags{prefix: "a/"}, "a/x/a/"},
		{mirrorFlags{prefix: "a/", destPrefix: "b/"}, "b/x/a/"},
		{mirrorFlags{prefix: "a/", noDestPrefix: true}, "x/a/"},
		{mirrorFlags{destPrefix: "b/"}, "b/a/x/a/"},
	} {
		if got := (&mirrorer{flags: &c.flags}).destKey("a/x/a/"); got != c.want {
			t.Errorf("%+v: %q, want %q", c.flags, got, c.want)
		}
	}
}

// mirrorPair is a source and a destination, with a way to run make-mirror between them.
type mirrorPair struct {
	t            *testing.T
	from, to     string
	source, dest *clientv3.Client
}

func (p mirrorPair) step(flags ...string) step {
	return step{Args: append([]string{"make-mirror", "--prefix=a/", "--dest-prefix=b/", p.to}, flags...)}
}

// runUntil mirrors until the destination has exactly these keys, and then calls meanwhile.
func (p mirrorPair) runUntil(want string, meanwhile func(), flags ...string) {
	p.t.Helper()
	c := ourTool(p.t).command(p.t.Context(), p.step(flags...), p.from)
	if err := c.Start(); err != nil {
		p.t.Fatal(err)
	}
	defer func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	}()
	p.await(want)
	meanwhile()
}

func (p mirrorPair) await(want string) {
	p.t.Helper()
	var keys []string
	if !processtest.Poll(suite.Timeout(), 20*time.Millisecond, func() bool {
		keys = nil
		err := listKeys(p.t.Context(), p.dest, "", 0, func(key string) { keys = append(keys, key) })
		return err == nil && strings.Join(keys, " ") == want
	}) {
		p.t.Fatalf("the destination has %q, want %s", keys, want)
	}
}

func TestMirror_KeepsNoKeyThatIsGone(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	p := mirrorPair{t: t, from: startServer(t, processtest.StockEtcd.Binary(t, "etcd"), "")}
	p.to = startServer(t, serverBinary(t), "")
	p.source, p.dest = connectAs(t, p.from, ""), connectAs(t, p.to, "")
	source, dest := undoing{t, p.from, p.source}, undoing{t, p.to, p.dest}
	lease, err := p.source.Grant(t.Context(), 5)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.source.KeepAlive(t.Context(), lease.ID); err != nil {
		t.Fatal(err)
	}
	source.do(clientv3.OpPut("a/1", ""), clientv3.OpPut("a/2", ""), clientv3.OpPut("a/3", ""))
	dest.do(clientv3.OpPut("other", ""))
	p.runUntil("b/1 b/2 b/3 other", func() {
		source.do(clientv3.OpDelete("a/1"), clientv3.OpPut("a/lock", "", clientv3.WithLease(lease.ID)))
		p.await("b/2 b/3 b/lock other")
	})
	p.await("b/2 b/3 other")

	resume := fmt.Sprint("--rev=", source.do(clientv3.OpDelete("a/2")))
	p.runUntil("b/3 b/lock other", func() {}, resume)

	source.do(clientv3.OpDelete("a/3"), clientv3.OpPut("a/4", ""))
	if o := ourTool(t).run(t, p.step(), p.from); o.Exit != exitError || !strings.Contains(o.Stderr, `["b/3"]`) {
		t.Errorf("with an extra key: %+v", o)
	}
	p.runUntil("b/3 b/4 b/lock other", func() {}, "--dest-extra-keys=keep")
	p.runUntil("b/4 b/lock other", func() {}, "--dest-extra-keys=delete")
}

func TestMirror_NeverDeletesItsSource(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	strip := []string{"--dest-prefix=", "--no-dest-prefix", "--dest-extra-keys=delete"}
	for name, server := range map[string]string{
		"detcd": serverBinary(t), "etcd": processtest.StockEtcd.Binary(t, "etcd"),
	} {
		t.Run(name, func(t *testing.T) {
			p := mirrorPair{t: t, from: startServer(t, server, "")}
			p.source = connectAs(t, p.from, "")
			p.to, p.dest = p.from, p.source
			undoing{t, p.from, p.source}.do(clientv3.OpPut("a/1", ""))
			o := ourTool(t).run(t, p.step(strip...), p.from)
			if o.Exit != exitError || !strings.Contains(o.Stderr, "own cluster") {
				t.Errorf("within one cluster: %+v", o)
			}
			o = ourTool(t).run(t, p.step(append(strip, "--prefix=A/")...), p.from)
			if o.Exit != exitError || !strings.Contains(o.Stderr, "own cluster") {
				t.Errorf("with a mistyped prefix: %+v", o)
			}
			p.runUntil("1 a/1", func() {}, append(strip, "--dest-extra-keys=keep")...)

			// Another cluster has the same id, key and revision, as a restored copy may.
			p.to = startServer(t, server, "")
			p.dest = connectAs(t, p.to, "")
			undoing{t, p.to, p.dest}.do(clientv3.OpPut("a/1", ""))
			undoing{t, p.to, p.dest}.do(clientv3.OpPut("other", ""))
			o = ourTool(t).run(t, p.step(strip[0], strip[1], "--prefix=A/"), p.from)
			if o.Exit != exitError || strings.Contains(o.Stderr, "=delete") {
				t.Errorf("an empty source must not advise a deletion: %+v", o)
			}
			p.runUntil("1", func() {}, strip...)
		})
	}
}

// Package namespace is what a proxy with --namespace applies.
func TestMirror_FromANamespaceIntoItsCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	p := mirrorPair{t: t, from: startServer(t, serverBinary(t), "")}
	p.source, p.dest = connectAs(t, p.from, ""), connectAs(t, p.from, "")
	undoing{t, p.from, p.dest}.do(
		clientv3.OpPut("a/1", ""), clientv3.OpPut("b/2", ""), clientv3.OpPut("other", ""))
	p.source.KV = namespace.NewKV(p.source.KV, "a/")
	deleteExtraKeys := func(prefix, destPrefix string) error {
		flags := &mirrorFlags{extraKeys: extraDelete, prefix: prefix, destPrefix: destPrefix}
		m := &mirrorer{flags: flags, source: p.source, dest: p.dest,
			leases: newMirrorLeases(p.source, p.dest, nil)}
		return m.settleExtraKeys(t.Context(), 0, false)
	}
	if err := deleteExtraKeys("", ""); err == nil || !strings.Contains(err.Error(), "own cluster") {
		t.Errorf("into the whole cluster: %v", err)
	}
	if err := deleteExtraKeys("1", "b/"); err != nil {
		t.Errorf("into a separate prefix: %v", err)
	}
	p.await("a/1 other")
}

// expiringLeases grants leases whose renewal streams end after a minute. The first single renewal
// fails, and the third finds no lease.
type expiringLeases struct {
	clientv3.Lease
	renewals int
}

func (*expiringLeases) TimeToLive(context.Context, clientv3.LeaseID, ...clientv3.LeaseOption) (
	*clientv3.LeaseTimeToLiveResponse, error,
) {
	return &clientv3.LeaseTimeToLiveResponse{GrantedTTL: 60}, nil
}

func (*expiringLeases) Grant(_ context.Context, ttl int64) (*clientv3.LeaseGrantResponse, error) {
	return &clientv3.LeaseGrantResponse{ID: clientv3.LeaseID(ttl)}, nil
}

func (*expiringLeases) KeepAlive(ctx context.Context, _ clientv3.LeaseID) (
	<-chan *clientv3.LeaseKeepAliveResponse, error,
) {
	renewals := make(chan *clientv3.LeaseKeepAliveResponse)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	context.AfterFunc(ctx, func() { cancel(); close(renewals) })
	return renewals, nil
}

func (l *expiringLeases) KeepAliveOnce(context.Context, clientv3.LeaseID) (
	*clientv3.LeaseKeepAliveResponse, error,
) {
	l.renewals++
	return nil, map[int]error{1: context.DeadlineExceeded, 3: rpctypes.ErrLeaseNotFound}[l.renewals]
}

func TestMirror_RenewsItsLeaseUntilThatIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancelCause(t.Context())
		server, start := &expiringLeases{}, time.Now()
		if id, err := newMirrorLeases(server, server, stop).forCopy(ctx, 7); id != 60 {
			t.Fatalf("the lease has TTL %d, %v", id, err)
		}
		<-ctx.Done()
		if context.Cause(ctx) != errMirrorLeaseLost || time.Since(start)/time.Minute != 3 {
			t.Errorf("%v, after %v", context.Cause(ctx), time.Since(start))
		}
	})
}

// numberedLeases grants leases with distinct IDs. A source lease's TTL is its ID.
type numberedLeases struct {
	expiringLeases
	granted clientv3.LeaseID
}

func (*numberedLeases) TimeToLive(_ context.Context, id clientv3.LeaseID, _ ...clientv3.LeaseOption) (
	*clientv3.LeaseTimeToLiveResponse, error,
) {
	return &clientv3.LeaseTimeToLiveResponse{GrantedTTL: int64(id)}, nil
}

func (l *numberedLeases) Grant(context.Context, int64) (*clientv3.LeaseGrantResponse, error) {
	l.granted++
	return &clientv3.LeaseGrantResponse{ID: l.granted}, nil
}

func (*numberedLeases) KeepAliveOnce(ctx context.Context, _ clientv3.LeaseID) (
	*clientv3.LeaseKeepAliveResponse, error,
) {
	return nil, ctx.Err()
}

// With one lease for all copies, their puts cost etcd quadratic time. But each lease must be renewed.
func TestMirror_SpreadsCopiesOverFewLeases(t *testing.T) {
	for _, c := range []struct{ puts, ttls, maxLeases, maxCopies int }{
		{100, 1, 1, 100},
		{10_000, 1, leasesPerTTL, putsPerLease},
		{500_000, 50, maxMirrorLeases, 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &numberedLeases{}
			leases, copies := newMirrorLeases(server, server, nil), map[clientv3.LeaseID]int{}
			for i := range c.puts {
				id, err := leases.forCopy(t.Context(), int64(minMirrorTTL+i%c.ttls))
				copies[id]++
				if err != nil || copies[id] > c.maxCopies || len(copies) > c.maxLeases {
					t.Fatalf("%+v: %d leases, one with %d copies: %v", c, len(copies), copies[id], err)
				}
			}
		})
	}
}
