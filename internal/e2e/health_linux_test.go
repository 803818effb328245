package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

const hung = 10 * time.Minute // an fsync delay that outlasts the test

// slowDisk delays the member's fsyncs until restore is called or the test ends.
func (m *member) slowDisk(delay time.Duration) (restore func()) {
	restore, err := m.process.SlowDisk(delay)
	if err != nil {
		m.t.Skipf("needs strace, and the permission to trace: %v", err)
	}
	m.t.Cleanup(restore)
	return restore
}

func (m *member) id() uint64 {
	return must[*clientv3.StatusResponse](m.t)(m.status()).Header.MemberId
}

// newBalancedClient returns a client with one endpoint, whose connections go to the members in turn
// as through a TCP balancer. The first member also gets the first reconnect.
func newBalancedClient(t *testing.T, members ...*member) *clientv3.Client {
	var dials atomic.Int64
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		turn := max(int(dials.Add(1))-2, 0)
		return new(net.Dialer).DialContext(ctx, "tcp", members[turn%len(members)].client)
	}
	client := must[*clientv3.Client](t)(clientv3.New(clientv3.Config{
		Endpoints: endpoints(members[:1]), TLS: members[0].tls, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	}))
	t.Cleanup(func() { client.Close() })
	return client
}

func TestStalledFsync_AQuietWatchSurvivesAnEarlierCompaction(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	leader := c.leader()
	m, writer := c.others(leader)[0], newClient(t, leader)
	watches := map[string]clientv3.WatchChan{}
	for name, members := range map[string][]*member{"one endpoint": {m}, "all": c.members} {
		client := newClient(t, m)
		ctx := clientv3.WithRequireLeader(t.Context())
		watches[name] = client.Watch(ctx, "quiet", clientv3.WithCreatedNotify())
		<-watches[name]
		client.SetEndpoints(endpoints(members)...) // the stream stays at m
	}
	putSome(t, c, "busy", 10)
	noError(t, errorOf(newClient(t, m).Compact(t.Context(), put(t, writer, "k", ""))))
	restore := m.slowDisk(hung)
	put(t, writer, "k", "")
	awaitLine(t, m, `"cause":"wal_stalled"`)
	// A shorter stall does not always end the stream.
	time.Sleep(2500 * time.Millisecond)
	restore()
	revision := put(t, writer, "quiet", "")
	for name, watch := range watches {
		t.Run(name, func(t *testing.T) { wantEvent(t, watch, revision) })
	}
}

func TestStalledFsync_AClientBehindABalancerMoves(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	leader := c.leader()
	m := c.others(leader)[0]
	client := newBalancedClient(t, m, leader)
	put(t, client, "k", "")
	m.slowDisk(hung)
	put(t, newClient(t, leader), "k", "")
	awaitLine(t, m, `"cause":"wal_stalled"`)
	writeAndRead(t, "clientv3 behind a balancer", client)
}

// A client without retries waits out a short stall, as in etcd. A stuck member refuses its calls,
// but keeps its connection for what it can still serve.
func TestStalledFsync_AClientWithoutRetriesWaitsAndThenMoves(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	leader := c.leader()
	m, writer := c.others(leader)[0], newClient(t, leader)
	plain := func(policy string, members ...*member) clientv3.KV {
		return clientv3.NewKVFromKVClient(pb.NewKVClient(dialPlain(t, policy, members...)), nil)
	}
	pinned, mobile := plain("pick_first", m), plain("round_robin", m, leader)
	writeAndRead(t, "before the stall", mobile)
	load := newWorkload(t, "one endpoint")
	load.loop(func(ctx context.Context) error {
		return errors.Join(errorOf(pinned.Put(ctx, "k", "v")), errorOf(pinned.Get(ctx, "k")))
	})
	restore := m.slowDisk(hung)
	awaitLine(t, m, `"cause":"wal_stalled"`)
	restore()
	awaitLine(t, m, "this member is healthy again")
	load.awaitSteps(20)
	if err := load.failed.Load(); err != nil {
		t.Errorf("a short stall: %v", *err)
	}
	load.stop()

	m.slowDisk(hung)
	eventually(t, "the member refuses calls", func() error {
		put(t, writer, "k", "")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := pinned.Get(ctx, "k"); status.Code(err) != codes.Unavailable {
			return fmt.Errorf("a read has %v", err)
		}
		return nil
	})
	writeAndRead(t, "round_robin beside a stuck member", mobile)
	for range 20 {
		_, _ = pinned.Put(t.Context(), "k", "") // refused
		noError(t, errorOf(pinned.Get(t.Context(), "k", clientv3.WithSerializable())))
	}
}

// probePaths are the first columns of probeTable. The last is gRPC health without a service name.
var probePaths = []string{"/livez", "/readyz", "/health", "/health?serializable=true",
	"/health?exclude=NOSPACE&serializable=true"}

// probeTable has etcd's responses for each state and role, and detcd's where they differ. A dash is
// no response. docs/differences.md lists the differences.
var probeTable = map[string]struct{ etcd, detcd, reason string }{
	"healthy: single leader follower":  {etcd: "200 200 200 200 200 SERVING"},
	"NOSPACE: single leader follower":  {etcd: "200 200 503 503 200 SERVING"},
	"CORRUPT: single leader follower":  {etcd: "200 503 503 503 503 SERVING"},
	"no quorum: leader follower":       {etcd: "200 503 503 200 200 SERVING"},
	"slow fsync: single":               {etcd: "200 200 200 200 200 SERVING"},
	"hung fsync: single":               {etcd: "200 503 503 200 200 SERVING"},
	"follower's fsync hangs: leader":   {etcd: "200 200 200 200 200 SERVING"},
	"follower's fsync hangs: follower": {etcd: "200 503 503 200 200 SERVING"},

	"healthy: learner":   {"200 503 200 200 200 refused", "200 503 200 200 200 SERVING", learners},
	"NOSPACE: learner":   {"200 503 503 503 200 refused", "200 503 503 503 200 SERVING", learners},
	"CORRUPT: learner":   {"200 503 503 503 503 refused", "200 503 503 503 503 SERVING", learners},
	"no quorum: learner": {"200 503 503 200 200 refused", "200 503 503 200 200 SERVING", learners},
	"another member is CORRUPT: leader": {"200 503 503 503 503 SERVING",
		"200 200 200 200 200 SERVING", "the alarm stops only the member that it names"},
	"restarted without quorum: follower learner": {"- - - - - -", "200 - - - - -",
		"a liveness probe must not restart a member that waits for a quorum"},
}

// learners is the reason for serving gRPC health at a learner.
const learners = "a liveness probe must not restart a learner"

// restartedMetricsPort is the one row that differs between the ports, in both servers.
const restartedMetricsPort = "200 503 503 200 200"

// probeAll returns a row of probeTable, in which the metrics port lacks the last column.
func probeAll(t *testing.T, m *member, address string, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	got := slices.Repeat([]string{"-"}, len(probePaths))
	var all sync.WaitGroup
	for i, path := range probePaths {
		all.Go(func() {
			if code, _, err := httpGet(ctx, "http://"+address+path); err == nil {
				got[i] = fmt.Sprint(code)
			}
		})
	}
	var last string
	if address == m.client {
		r, err := healthpb.NewHealthClient(dialRaw(t, m)).Check(ctx, &healthpb.HealthCheckRequest{})
		last = " -"
		if err == nil {
			last = " " + r.Status.String()
		} else if outcome(nil, err) == refusedByLearner {
			last = " refused"
		}
	}
	all.Wait()
	return strings.Join(got, " ") + last
}

// matchesStalledEtcd compares the probes that an etcd with a hung fsync responded to. If the fsync
// is its backend's, all probes that take the backend's lock hang. /health does not take it.
func matchesStalledEtcd(got, want string) bool {
	columns := strings.Fields(got)
	return columns[slices.Index(probePaths, "/health")] != "-" &&
		slices.EqualFunc(columns, strings.Fields(want), func(got, want string) bool {
			return got == want || got == "-"
		})
}

func TestProbes_MatchEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	t.Run("etcd", func(t *testing.T) { probeStates(t, true) })
	t.Run("detcd", func(t *testing.T) { probeStates(t, false) })
}

func probeStates(t *testing.T, stock bool) {
	t.Parallel()
	metrics := map[*member]string{}
	prepare := func(m *member) {
		metrics[m] = freeAddress(t)
		m.flags = append(m.flags, "--listen-metrics-urls", "http://"+metrics[m])
		if stock {
			m.runBuild(stockServer(t))
		} else {
			m.flags = append(m.flags, alarmsStay()...)
		}
	}
	c, single := newCluster(t, 3), newCluster(t, 1).members[0]
	c.prepare = prepare
	for _, m := range append(c.others(nil), single) {
		prepare(m)
		m.start()
	}
	c.awaitServing()
	leader := c.leader()
	follower, third := c.others(leader)[0], c.others(leader)[1]
	learner, _ := c.addMember(leader, true)
	learner.start()
	learner.awaitServing()
	single.awaitServing()
	members := map[string]*member{
		"single": single, "leader": leader, "follower": follower, "learner": learner}
	expect := func(state string, settle time.Duration) {
		var all sync.WaitGroup
		check := func(role, address, want string) {
			timeout := attemptTimeout // etcd's /readyz can take 14 s
			if strings.Contains(want, "-") {
				timeout = 5 * time.Second
			}
			var got string
			if !processtest.Poll(settle, 100*time.Millisecond, func() bool {
				got = probeAll(t, members[role], address, timeout)
				if stock && state == "follower's fsync hangs" && role == "follower" {
					return matchesStalledEtcd(got, want)
				}
				return got == want
			}) {
				t.Errorf("%s, %s at %s: got %q, want %q", state, role, address, got, want)
			}
		}
		for key, row := range probeTable {
			roles, ok := strings.CutPrefix(key, state+": ")
			if !ok {
				continue
			}
			want := row.etcd
			if !stock && row.reason != "" {
				want = row.detcd
			}
			wantMetrics := want[:strings.LastIndex(want, " ")]
			if strings.HasPrefix(state, "restarted") {
				wantMetrics = restartedMetricsPort
			}
			for role := range strings.FieldsSeq(roles) {
				if m := members[role]; m.process.IsRunning() && !m.paused {
					all.Go(func() { check(role, m.client, want) })
					all.Go(func() { check(role, metrics[m], wantMetrics) })
				}
			}
		}
		all.Wait()
	}
	alarm := func(at *member, kind pb.AlarmType, id uint64) (disarm func()) {
		maintenance := pb.NewMaintenanceClient(dialRaw(t, at))
		request := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: kind}
		must[*pb.AlarmResponse](t)(maintenance.Alarm(t.Context(), request))
		request.Action = pb.AlarmRequest_DEACTIVATE
		return func() { must[*pb.AlarmResponse](t)(maintenance.Alarm(t.Context(), request)) }
	}
	expect("healthy", suite.Timeout())
	for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		disarmCluster, disarmSingle := alarm(leader, kind, 0), alarm(single, kind, 0)
		expect(kind.String(), suite.Timeout())
		disarmCluster()
		disarmSingle()
	}
	disarm := alarm(leader, pb.AlarmType_CORRUPT, 7)
	expect("another member is CORRUPT", suite.Timeout())
	disarm()
	expect("healthy", suite.Timeout())

	restore := single.slowDisk(1500 * time.Millisecond)
	writes, client := newWorkload(t, "writes"), newClient(t, single)
	writes.loop(func(ctx context.Context) error { return errorOf(client.Put(ctx, "k", "")) })
	writes.awaitSteps(1)
	time.Sleep(1200 * time.Millisecond) // the next fsync is older than an election timeout
	expect("slow fsync", 0)
	restore()
	if !stock { // once its backend hangs too, most of etcd's probes give no response at all
		restore = single.slowDisk(hung)
		expect("hung fsync", suite.Timeout())
		restore()
	}
	writes.stop()

	restore = follower.slowDisk(hung)
	put(t, newClient(t, leader), "k", "")
	expect("follower's fsync hangs", suite.Timeout())
	restore()
	expect("healthy", suite.Timeout())

	third.kill()
	follower.signal(syscall.SIGSTOP)
	expect("no quorum", suite.Timeout())
	processtest.Kill(leader.process, learner.process)
	follower.signal(syscall.SIGCONT)
	expect("no quorum", suite.Timeout())
	c.kill()
	follower.start()
	learner.start()
	expect("restarted without quorum", suite.Timeout())
}
