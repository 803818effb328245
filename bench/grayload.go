package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

// docs/benchmarks.md states these values: change both together.
const (
	grayMeasure        = 15 * time.Second      // requests that begin in this time count
	grayInterval       = 25 * time.Millisecond // between two requests
	grayRequestTimeout = 5 * time.Second       // of a request
	graySettle         = 5 * time.Second       // the time that a cluster has to react to the fault
	grayLeaseTTL       = 10                    // seconds
)

// coldKeys are too large for detcd to keep in memory.
var coldKeys = keySpec{space: 3000, valueBytes: 8 << 10}

// grayClient is a client configuration. The zero value is clientv3 with all endpoints.
type grayClient struct {
	// sickOnly leaves all clients one endpoint, as kubeadm does.
	sickOnly bool
	// noRetries sends the requests with plain grpc-go. Watches and leases still use clientv3.
	noRetries bool
}

// grayClients are the values of -gray-clients.
var grayClients = map[string]grayClient{
	nameClientV3:   {},
	"clientv3-one": {sickOnly: true},
	"grpc":         {noRetries: true},
	"grpc-one":     {sickOnly: true, noRetries: true},
}

// grayLoad measures how one fault affects the clients of three members. The load is open-loop, so
// that a slow member does not get fewer requests.
type grayLoad struct {
	fault   grayFault
	client  string // a key of grayClients
	measure time.Duration
	hosts   *hosts // nil outside the process of a trial
}

func (grayLoad) kind() string              { return "gray" }
func (l grayLoad) label() string           { return l.fault.name + ", " + l.client }
func (l grayLoad) duration() time.Duration { return l.measure }
func (l grayLoad) conditions() conditions  { return conditions{hosts: l.hosts} }

func (l grayLoad) leader() int {
	if l.fault.onLeader {
		return sickMember
	}
	return 1
}

func (l grayLoad) prepare(ctx context.Context, c *cluster) error {
	if l.fault.coldReads {
		if err := c.preload(ctx, coldKeys); err != nil {
			return err
		}
	}
	return c.moveLeader(ctx, l.leader())
}

// grayTrial is the state of one run. Its clients last until the process exits.
type grayTrial struct {
	grayLoad
	cluster *cluster
	log     *log.Logger // logs faults and failed requests, next to the server logs

	mu         sync.Mutex
	samples    []graySample
	receivedAt []map[int64]time.Time // by watcher, when it received each revision
}

// graySample is a completed request.
type graySample struct {
	begin, end time.Time
	revision   int64 // of a successful put
	failed     bool
}

func (l grayLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	file, err := openLog(filepath.Join(filepath.Dir(c.logs[0]), "clients.log"))
	if err != nil {
		return nil, err
	}
	t := &grayTrial{grayLoad: l, cluster: c}
	t.log = log.New(file, "", log.Ltime|log.Lmicroseconds|log.LUTC)
	if err := t.startClients(ctx); err != nil {
		return nil, err
	}
	// The random part lets the fault begin at any phase of the members' timers.
	sleep(ctx, 2*time.Second+rand.N(time.Second))
	if err := c.moveLeader(ctx, l.leader()); err != nil {
		return nil, err
	}
	firstTerm, leases, err := t.termAndLeases(ctx)
	if err != nil {
		return nil, err
	}

	started()
	begin := time.Now()
	t.log.Printf("fault %s begins at member %d; the leader is %d",
		l.fault.name, sickMember, c.leader)
	injectErr := make(chan error, 1)
	go func() { injectErr <- l.fault.inject(ctx, t) }()
	// The fault outlasts the last deadline, so that its end rescues no request.
	sleep(ctx, l.measure+grayRequestTimeout+10*grayInterval)
	values, summaryErr := t.summarize(begin, time.Now())
	lastTerm, leasesLeft, err := t.termAndLeases(ctx)
	t.log.Print("the measurement ends")
	cancel()
	if err := errors.Join(<-injectErr, summaryErr, err); err != nil {
		return nil, err
	}
	for i, exited := range c.exited {
		select {
		case exit := <-exited:
			fmt.Fprintf(os.Stderr, "%s, %s: member %d has exited: %v\n", l.label(), c.name, i, exit)
		default:
		}
	}
	return grayFigures(append(values, float64(lastTerm-firstTerm), float64(leases-leasesLeft))), nil
}

// grayFigures names the values that run measures.
func grayFigures(values []float64) []figure {
	figures := []figure{
		countFigure("failed", 0, ""), countFigure("failed after 5 s", 0, ""),
		timeFigure("median after 5 s", 0, ""), timeFigure("worst watch lag", 0, ""),
		countFigure("elections", 0, ""), countFigure("expired leases", 0, ""),
	}
	for i, value := range values {
		figures[i].value = value
	}
	return figures
}

// summarize returns the first four values of grayFigures. A failed request counts with the time
// that it took, and an event that has not arrived with its lag so far.
func (t *grayTrial) summarize(begin, now time.Time) ([]float64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var failed, failedLate float64
	var lateLatencies []time.Duration
	var watchLag time.Duration
	for _, s := range t.samples {
		offset := s.begin.Sub(begin)
		if offset < 0 || offset >= t.measure {
			continue
		}
		if s.failed {
			failed++
		}
		if offset >= graySettle {
			lateLatencies = append(lateLatencies, s.end.Sub(s.begin))
			if s.failed {
				failedLate++
			}
		}
		if s.revision == 0 {
			continue
		}
		for _, receivedAt := range t.receivedAt {
			at, ok := receivedAt[s.revision]
			if !ok {
				at = now
			}
			watchLag = max(watchLag, at.Sub(s.end))
		}
	}
	if len(lateLatencies) == 0 {
		return nil, errors.New("no request has completed")
	}
	return []float64{failed, failedLate, float64(median(lateLatencies)), float64(watchLag)}, nil
}

// termAndLeases reads the Raft term and the number of leased keys from a healthy member. The read
// is serializable, so it needs no leader.
func (t *grayTrial) termAndLeases(ctx context.Context) (term uint64, leases int64, _ error) {
	client, err := dialLikeKubernetes(t.cluster.addrs[2:])
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	r, err := client.Get(ctx, "lease/", clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return 0, 0, fmt.Errorf("read the term and the leases: %w", err)
	}
	return r.Header.RaftTerm, r.Count, nil
}

// startClients starts the requests, watches and lease renewals, which run until ctx is done.
func (t *grayTrial) startClients(ctx context.Context) error {
	variant := grayClients[t.client]
	endpoints := t.cluster.addrs
	if variant.sickOnly {
		endpoints = endpoints[sickMember:][:1]
	}
	for _, first := range endpoints {
		if err := t.openStreams(ctx, first, endpoints); err != nil {
			return err
		}
	}
	kv, err := variant.dial(endpoints)
	if err != nil {
		return err
	}
	go atIntervals(ctx, grayInterval, func(n int) { t.sendRequest(ctx, kv, n%2 == 0) })
	if t.fault.extraPuts == 0 {
		return nil
	}
	extraKV, err := variant.dial(endpoints)
	if err != nil {
		return err
	}
	go atIntervals(ctx, time.Second/time.Duration(t.fault.extraPuts), func(int) {
		_, _ = extraKV.Put(ctx, "extra", randomValue(256)) // only there to load the disks
	})
	return nil
}

// atIntervals starts f in a goroutine once per interval. Unlike a ticker it skips none.
func atIntervals(ctx context.Context, interval time.Duration, f func(n int)) {
	begin := time.Now()
	for n := 0; ctx.Err() == nil; n++ {
		go f(n)
		sleep(ctx, time.Until(begin.Add(time.Duration(n+1)*interval)))
	}
}

// sendRequest sends a put or a linearizable get, and records the result.
func (t *grayTrial) sendRequest(ctx context.Context, kv clientv3.KV, put bool) {
	key := fmt.Sprint("k/", rand.N(1000))
	name := "get"
	request := clientv3.OpGet(key)
	if put {
		name = "put"
		request = clientv3.OpPut(key, randomValue(2<<10))
	} else if t.fault.coldReads {
		request = clientv3.OpGet(string(keyAt(rand.N(coldKeys.space))))
	}
	s := graySample{begin: time.Now()}
	callCtx, cancel := context.WithTimeout(ctx, grayRequestTimeout)
	defer cancel()
	response, err := kv.Do(callCtx, request)
	s.end = time.Now()
	s.failed = err != nil
	if s.failed && ctx.Err() == nil {
		t.log.Printf("a %s failed after %s: %v", name, formatDuration(s.end.Sub(s.begin)), err)
	}
	if put && !s.failed {
		s.revision = response.Put().Header.Revision
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.samples = append(t.samples, s)
}

// openStreams starts a lease's renewals and a watch at one member, and only then gives their client
// all endpoints. Like kube-apiserver's, the watch requires a leader, and is reopened when it ends.
func (t *grayTrial) openStreams(ctx context.Context, first string, endpoints []string) error {
	client, err := dialLikeKubernetes([]string{first})
	if err != nil {
		return err
	}
	lease, err := client.Grant(ctx, grayLeaseTTL)
	if err != nil {
		return fmt.Errorf("grant a lease: %w", err)
	}
	put, err := client.Put(ctx, "lease/"+first, "", clientv3.WithLease(lease.ID))
	if err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return fmt.Errorf("renew a lease: %w", err)
	}
	<-renewals
	go func() {
		for range renewals {
		}
		t.log.Printf("the renewals that began at %s have ended", first)
	}()

	revision := put.Header.Revision
	watch := func() clientv3.WatchChan {
		return client.Watch(clientv3.WithRequireLeader(ctx), "k/", clientv3.WithPrefix(),
			clientv3.WithRev(revision+1), clientv3.WithCreatedNotify())
	}
	responses := watch()
	<-responses
	client.SetEndpoints(endpoints...)
	receivedAt := map[int64]time.Time{}
	t.receivedAt = append(t.receivedAt, receivedAt)
	go func() {
		for ; ctx.Err() == nil; responses = watch() {
			for response := range responses {
				t.mu.Lock()
				for _, event := range response.Events {
					revision = event.Kv.ModRevision
					receivedAt[revision] = time.Now()
				}
				t.mu.Unlock()
			}
			t.log.Printf("the watch that began at %s has ended", first)
			sleep(ctx, 100*time.Millisecond)
		}
	}()
	return nil
}

func (g grayClient) dial(endpoints []string) (clientv3.KV, error) {
	if !g.noRetries {
		return dialLikeKubernetes(endpoints)
	}
	var state resolver.State
	for _, endpoint := range endpoints {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: endpoint})
	}
	members := manual.NewBuilderWithScheme("members")
	members.InitialState(state)
	conn, err := grpc.NewClient("members:///", grpc.WithResolvers(members),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy": "round_robin"}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	// This only builds the messages. clientv3's retries and headers belong to its connection.
	return clientv3.NewKVFromKVClient(pb.NewKVClient(conn), nil), nil
}

// dialLikeKubernetes returns a stock client with kube-apiserver's keepalive settings.
func dialLikeKubernetes(endpoints []string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		Logger:               zap.NewNop(),
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
	})
}

func randomValue(size int) string {
	value := make([]byte, size)
	fillValue(value)
	return string(value)
}
