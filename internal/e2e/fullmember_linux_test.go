package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Free bytes at which a member's disk is low, and at which it is full.
const lowDisk, fullDisk = 36 << 20, 16 << 20

// newClusterOnDisks is newCluster with a file system of the given size for each member.
func newClusterOnDisks(t *testing.T, sizes ...int) *cluster {
	t.Parallel()
	ownFiles(t)
	var disks []string
	for _, size := range sizes {
		disks = append(disks, mountSmall(t, size)) // unmounted after the members exit
	}
	c := newCluster(t, len(sizes))
	for i, m := range c.members {
		m.dir = filepath.Join(disks[i], "data")
		m.flags = append(m.flags, "--data-dir", m.dir)
	}
	return c
}

// leaveFree fills the member's disk up to lowDisk or fullDisk, and waits until the member notices.
func (m *member) leaveFree(free int64) {
	m.t.Helper()
	var disk syscall.Statfs_t
	noError(m.t, syscall.Statfs(m.dir, &disk))
	f := must[*os.File](m.t)(os.CreateTemp(filepath.Dir(m.dir), "ballast"))
	defer f.Close()
	noError(m.t, syscall.Fallocate(int(f.Fd()), 0, 0, int64(disk.Bavail)*int64(disk.Bsize)-free))
	awaitLine(m.t, m, "this member is low on disk space")
}

// dialPlain returns a gRPC connection with a load balancing policy and without retries.
func dialPlain(t *testing.T, policy string, members ...*member) *grpc.ClientConn {
	var state resolver.State
	for _, m := range members {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: m.client})
	}
	r := manual.NewBuilderWithScheme("members")
	r.InitialState(state)
	security := insecure.NewCredentials()
	if members[0].tls != nil {
		security = credentials.NewTLS(members[0].tls)
	}
	conn := must[*grpc.ClientConn](t)(grpc.NewClient("members:///127.0.0.1", grpc.WithResolvers(r),
		grpc.WithTransportCredentials(security), grpc.WithDisableRetry(),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"`+policy+`":{}}]}`)))
	t.Cleanup(func() { conn.Close() })
	return conn
}

// writeAndRead fails the test if one of 20 puts and gets fails.
func writeAndRead(t *testing.T, name string, kv clientv3.KV) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	for i := range 20 {
		err := errors.Join(errorOf(kv.Put(ctx, "k", "v")), errorOf(kv.Get(ctx, "k")))
		if err != nil {
			t.Errorf("%s, round %d: %v", name, i, err)
			return
		}
	}
}

func TestDiskFull_ClientsLeave(t *testing.T) {
	suite.Long(t, suite.RealTime)
	clientsLeave(t, "http")
}

func TestDiskFull_TLSClientsLeave(t *testing.T) {
	suite.Long(t, suite.RealTime)
	clientsLeave(t, "https")
}

func clientsLeave(t *testing.T, scheme string) {
	c := newClusterOnDisks(t, smallDisk, smallDisk, smallDisk)
	ca := tlstest.NewAuthority(t, "authority")
	metrics := map[*member]string{}
	for _, m := range c.members {
		metrics[m] = "http://" + freeAddress(t)
		m.flags = append(m.flags, "--listen-metrics-urls", metrics[m])
		if scheme == "https" {
			own, url := ca.Issue("server", nil), "https://"+m.client
			m.tls = &tls.Config{RootCAs: ca.Pool()}
			m.flags = append(m.flags, "--listen-client-urls", url, "--advertise-client-urls", url,
				"--cert-file", own.CertFile, "--key-file", own.KeyFile)
		}
	}
	m := c.startAll().leader()
	all, url := append([]*member{m}, c.others(m)...), scheme+"://"+m.client
	plain := func(policy string, members ...*member) clientv3.KV {
		return clientv3.NewKVFromKVClient(pb.NewKVClient(dialPlain(t, policy, members...)), nil)
	}
	dialers := map[string]func() clientv3.KV{
		"pick_first":        func() clientv3.KV { return plain("pick_first", all...) },
		"round_robin":       func() clientv3.KV { return plain("round_robin", all...) },
		"clientv3":          func() clientv3.KV { return newClient(t, all...) },
		"balanced clientv3": func() clientv3.KV { return newBalancedClient(t, all...) },
	}
	m.leaveFree(lowDisk)
	writeAndRead(t, "one endpoint with a low disk", plain("pick_first", m))
	opened := map[string]clientv3.KV{}
	for name, dial := range dialers {
		opened[name] = dial()
		writeAndRead(t, name+" with a low disk", opened[name])
	}
	lease := keepAlive(t, newClient(t, m), "leased", 3)

	var loads []*workload
	for name, dial := range dialers {
		w, kv := newWorkload(t, name), dial()
		lost := false
		w.loop(func(ctx context.Context) error {
			_, err := kv.Put(ctx, "k", "v")
			if err != nil && !lost { // the member cannot apply a put that it has already forwarded
				lost = true
				return nil
			}
			if err != nil {
				return fmt.Errorf("a second put: %w", err)
			}
			return errorOf(kv.Get(ctx, "k"))
		})
		loads = append(loads, w)
	}
	m.leaveFree(fullDisk)
	awaitLine(t, m, `"cause":"disk_full"`)
	for _, w := range loads {
		w.awaitSteps(20)
		if err := w.failed.Load(); err != nil {
			t.Errorf("%s, while the disk fills: %v", w.name, *err)
		}
		w.stop()
	}
	web := webClient(t, ca, func(p *http.Protocols) { p.SetHTTP1(true) })
	for _, base := range []string{url, metrics[m]} {
		for path, want := range map[string]int{
			"/livez": 200, "/health?serializable=true": 200, "/metrics": 200,
			"/readyz": 503, "/health": 503,
		} {
			r := must[*http.Response](t)(web.Get(base + path))
			r.Body.Close()
			if r.StatusCode != want {
				t.Errorf("%s%s: got %s, want %d", base, path, r.Status, want)
			}
		}
	}
	for service, want := range map[string]string{"": "SERVING", "detcd.readiness": "NOT_SERVING"} {
		health := healthpb.NewHealthClient(dialPlain(t, "pick_first", m))
		r, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{Service: service})
		if r.GetStatus().String() != want {
			t.Errorf("gRPC health of %q: got %v and error %v, want %s", service, r, err, want)
		}
	}
	must[*clientv3.StatusResponse](t)(m.status())
	top := exec.Command(ourEtcdctl(t), "top", "--endpoints="+url)
	if m.tls != nil {
		top.Args = append(top.Args, "--cacert="+ca.File)
	}
	if out, err := top.CombinedOutput(); !strings.Contains(string(out), "disk") {
		t.Errorf("top does not show the full disk; error %v:\n%s", err, out)
	}

	for name, dial := range dialers {
		writeAndRead(t, name+", old connection", opened[name])
		writeAndRead(t, name+", new connection", dial())
	}
	post := func(header http.Header) (*http.Response, error) {
		body := strings.NewReader(`{"key":"aw=="}`)
		request := must[*http.Request](t)(http.NewRequest("POST", url+"/v3/kv/range", body))
		request.Header = header
		return web.Do(request)
	}
	if r, err := post(http.Header{}); err == nil || os.IsTimeout(err) {
		t.Errorf("JSON: got %v and error %v, want a closed connection", r, err)
	}
	r := must[*http.Response](t)(post(http.Header{"Origin": {url}}))
	r.Body.Close()
	if r.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("JSON from a browser: got %s", r.Status)
	}
	lease.renewals.awaitSteps(4) // longer than its TTL
	lease.client = newClient(t, all[1])
	lease.lives(t)
	lease.renewals.stop()

	removal := &pb.MemberRemoveRequest{ID: all[1].id()}
	for _, at := range all {
		cluster := pb.NewClusterClient(dialPlain(t, "pick_first", at))
		_, err := cluster.MemberRemove(t.Context(), removal)
		// The full member closes the connection instead.
		if err == nil || at != m && !errors.Is(rpctypes.Error(err), rpctypes.ErrUnhealthy) {
			t.Fatalf("unsafe removal at %s: got %v, want unhealthy cluster", at.name, err)
		}
	}
	c.removeMember(all[1], m)
	putSome(t, c, "after", 5)
}

// The member still renews the waiter's lease, so a wait that hung would block the queue for ever.
func TestDiskFull_LockWaitsEnd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := newClusterOnDisks(t, smallDisk, smallDisk, smallDisk).startAll()
	leader := c.leader()
	m, s := c.others(leader)[0], servicesOf(t, leader)
	holder, waiter, waits := waitInQueues(s, dialPlain(t, "pick_first", m))
	m.leaveFree(fullDisk)
	awaitLine(t, m, `"cause":"disk_full"`)
	for _, wait := range waits {
		if _, err := wait.result(); status.Code(err) != codes.Unavailable {
			t.Errorf("%s: got %v, want Unavailable", wait.what, err)
		}
	}
	retry := s.beginLock("q/lock", waiter)
	noError(t, errorOf(s.kv.Revoke(t.Context(), holder)))
	locked(t, retry)
}

// The member is unhealthy before its disk fills. Renewals still work, and have no other endpoint.
func TestDiskFull_LockWaitsEndBehindASlowLink(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := newClusterOnDisks(t, smallDisk, smallDisk, smallDisk)
	m, proxy := c.startWithProxiedFollower(t)
	leader := c.leader()
	_, _, waits := waitInQueues(servicesOf(t, leader), dialPlain(t, "pick_first", m))
	lease := keepAlive(t, newClient(t, m), "leased", 10)
	lease.renewals.awaitSteps(1)
	proxy.Set(processtest.Fault{Delay: 1800 * time.Millisecond})
	m.awaitMetricLine(`detcd_unhealthy\{cause="no_quorum"\} 1`)
	m.leaveFree(fullDisk)
	for _, wait := range waits {
		if _, err := wait.result(); status.Code(err) != codes.Unavailable {
			t.Errorf("%s: got %v, want Unavailable", wait.what, err)
		}
	}
	time.Sleep(12 * time.Second) // longer than the TTL
	lease.client = newClient(t, leader)
	lease.lives(t)
	lease.renewals.stop()
}

// The size decides whether a WAL segment or a value file takes the last free space.
func TestDiskFull_ACompactionRecoversTheSmallestDisk(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, size := range []int{288 << 20, 320 << 20, 352 << 20} {
		t.Run(fmt.Sprint(size>>20, "MiB"), func(t *testing.T) { compactionRecovers(t, size) })
	}
}

func compactionRecovers(t *testing.T, size int) {
	c := newClusterOnDisks(t, size, 4*size, 4*size).startAll()
	m := c.members[0]
	client := newClient(t, c.others(m)...)
	value := make([]byte, 512<<10)
	// Its own snapshots can free WAL segments. Go on until it has missed more than would fit.
	for i, missed := 0, int64(0); missed*int64(len(value)) < 50<<20; i++ {
		if !m.process.IsRunning() {
			t.Fatalf("%s exited", m.name)
		}
		if i*len(value) > 2*size {
			t.Fatal("the disk cannot hold what was written, but is not full")
		}
		rand.Read(value)                               // similar values would take less space
		eventually(t, "a put succeeds", func() error { // the leader may change
			return errorOf(client.Put(t.Context(), "k", string(value)))
		})
		if s, err := m.status(); err == nil {
			missed = int64(i) - s.Header.Revision
		}
	}
	awaitLine(t, m, `"cause":"disk_full"`)
	must[*clientv3.CompactResponse](t)(client.Compact(t.Context(), put(t, client, "last", "")))
	put(t, client, "last", "") // HashKV of the compacted revision can differ between members
	eventually(t, m.name+" is ready", func() error {
		return errorOf(fetch("http://" + m.client + "/readyz"))
	})
	equalMembers(t, c, map[string]string{"k": string(value)})
}

func TestDiskFull_TwoDisksInTurnLeaveDeletesPossible(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := newClusterOnDisks(t, smallDisk, smallDisk, smallDisk).startAll()
	first, second := c.members[0], c.members[1]
	client := newClient(t, c.members...)
	putSome(t, c, "old", 20)
	first.leaveFree(fullDisk)
	awaitLine(t, first, `"cause":"disk_full"`)
	putValues(t, client, "missed", 60, 512<<10) // more than the first member can store
	for i, free := range []int64{lowDisk, fullDisk} {
		second.leaveFree(free)
		awaitLine(t, second, "raised the NOSPACE alarm")
		eventually(t, "a delete succeeds", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
			defer cancel()
			return errorOf(client.Delete(ctx, fmt.Sprintf("old/%04d", i)))
		})
		if free == lowDisk && !first.process.IsRunning() {
			t.Fatalf("%s exited beside a low disk:\n%s", first.name, first.logTail())
		}
	}
}
