package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// faultyProxy forwards to a member. Once enough calls have passed, it plants a bug.
type faultyProxy struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	member *grpc.ClientConn
	bug    string
	calls  atomic.Int64
}

func startFaultyProxy(t *testing.T, member, bug string) string {
	conn, err := grpc.NewClient(member, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	p, server := &faultyProxy{member: conn, bug: bug}, grpc.NewServer()
	pb.RegisterKVServer(server, p)
	pb.RegisterWatchServer(server, p)
	l, _ := endpoint(t)
	go func() { _ = server.Serve(l) }() // Stop ends it
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func (p *faultyProxy) plants(bug string) bool { return p.bug == bug && p.calls.Add(1) > 5 }

func (p *faultyProxy) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	got, err := pb.NewKVClient(p.member).Range(ctx, r)
	if err != nil || r.Revision > 0 || r.Serializable || !p.plants("stale read") {
		return got, err
	}
	// This is the response of a member that lags, consistent in itself.
	r.Revision = max(1, got.Header.Revision-30)
	got, err = pb.NewKVClient(p.member).Range(ctx, r)
	if err == nil {
		got.Header.Revision = r.Revision
	}
	return got, err
}

func (p *faultyProxy) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	kv := pb.NewKVClient(p.member)
	if !p.plants("lost write") {
		return kv.Put(ctx, r)
	}
	// The write gets a revision and the right previous version, but goes to another key.
	done, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: r.Key}}},
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("lost")}}}}})
	if err != nil {
		return nil, err
	}
	response := &pb.PutResponse{Header: done.Header}
	for _, previous := range done.Responses[0].GetResponseRange().Kvs {
		response.PrevKv = previous
	}
	return response, nil
}

func (p *faultyProxy) DeleteRange(
	ctx context.Context, r *pb.DeleteRangeRequest,
) (*pb.DeleteRangeResponse, error) {
	if p.bug == "no final state" && len(r.RangeEnd) > 0 {
		return nil, rpctypes.ErrGRPCPermissionDenied
	}
	return pb.NewKVClient(p.member).DeleteRange(ctx, r)
}

func (p *faultyProxy) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if p.plants("lost update") {
		r.Compare = nil
	}
	return pb.NewKVClient(p.member).Txn(ctx, r)
}

func (p *faultyProxy) Watch(client pb.Watch_WatchServer) error {
	member, err := pb.NewWatchClient(p.member).Watch(client.Context())
	if err != nil {
		return err
	}
	go func() {
		for {
			r, err := client.Recv()
			if err != nil || member.Send(r) != nil {
				return
			}
		}
	}()
	for {
		response, err := member.Recv()
		if err != nil {
			return err
		}
		if len(response.Events) > 0 && p.bug == "missed event" && p.calls.Add(1)%3 == 2 {
			continue
		}
		if len(response.Events) > 0 && p.bug == "silent watcher" {
			continue
		}
		if err := client.Send(response); err != nil {
			return err
		}
	}
}

// checkAt runs the command, and returns its exit code and both outputs.
func checkAt(args ...string) (code int, said string) {
	a, stdout, stderr := inProcess("detcdctl", "ETCDCTL_COMMAND_TIMEOUT=1m")
	code = a.run(append([]string{"check", "linearizability"}, args...))
	return code, stdout.String() + stderr.String()
}

// checkUntilDecided lengthens the load if a busy machine completes too few calls for a verdict.
func checkUntilDecided(t *testing.T, args ...string) (code int, said, history string) {
	for seconds := 1; ; seconds *= 3 {
		history = filepath.Join(t.TempDir(), "history.jsonl.gz")
		code, said = checkAt(append(args, "--save", history, fmt.Sprintf("--duration=%ds", seconds))...)
		if !strings.Contains(said, "a pass needs") || seconds > 20 {
			return code, said, history
		}
	}
}

func TestCheckLinearizability_CatchesPlantedBugs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	member := startServer(t, serverBinary(t), "")
	for _, c := range []struct {
		bug  string
		code int
		want []string // any of them
	}{
		{"none", exitSuccess, []string{"pass: "}},
		{"stale read", exitViolation, []string{"Stale read"}},
		{"lost write", exitViolation, []string{"Lost write", "Missed event", "Wrong key"}},
		{"lost update", exitViolation, []string{"Lost update"}},
		{"missed event", exitViolation, []string{"Missed event"}},
		{"no final state", exitUndecided, []string{"the final state of the keys could not be read"}},
	} {
		t.Run(c.bug, func(t *testing.T) {
			code, said, history := checkUntilDecided(t, "--endpoints", startFaultyProxy(t, member, c.bug))
			t.Log(said)
			found := false
			for _, want := range c.want {
				found = found || strings.Contains(said, want)
			}
			if code != c.code || !found || strings.Count(said, "\n") > 16 {
				t.Fatalf("exit %d, want %d and a short text with one of %q", code, c.code, c.want)
			}
			page, _ := os.ReadFile(strings.TrimSuffix(history, ".gz") + ".html")
			if strings.Contains(string(page), "P/") != (code == exitViolation) {
				t.Errorf("the picture has %d bytes", len(page))
			}
			verdict, _, _ := strings.Cut(said, "Loading")
			again, saidAgain := checkAt("--history", history)
			if again != code || !strings.HasPrefix(saidAgain, verdict) {
				t.Errorf("the saved history: exit %d, %s", again, saidAgain)
			}
		})
	}
}

// The other endpoint's events and answers must not cover for one that has none.
func TestCheckLinearizability_NeedsEveryEndpoint(t *testing.T) {
	suite.Long(t, suite.RealTime)
	member := startServer(t, serverBinary(t), "")
	silent, unavailable := startFaultyProxy(t, member, "silent watcher"), startFaultyProxy(t,
		refusing(t), "none")
	for other, want := range map[string]string{
		silent:      "the watcher at " + silent + " stopped",
		unavailable: "no linearizable call succeeded at " + unavailable,
	} {
		a, stdout, stderr := inProcess("detcdctl")
		code := a.run([]string{"check", "linearizability", "--duration=1s", "--endpoints",
			member + "," + other, "--save", filepath.Join(t.TempDir(), "history")})
		if code != exitUndecided || !strings.Contains(stdout.String(), want) {
			t.Errorf("exit %d, want %q:\n%s%s", code, want, stdout, stderr)
		}
	}
}

// The user may touch only the prefix, beside another client that writes and compacts.
func TestCheckLinearizability_WithTLSAndARestrictedUser(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ca := tlstest.NewAuthority(t, "ca")
	pair, secure := ca.Issue("server", nil), "https://"+refusing(t)
	c := newCluster(t, serverBinary(t), 1)
	c.flags = []string{"--listen-client-urls=" + c.clients[0] + "," + secure,
		"--cert-file=" + pair.CertFile, "--key-file=" + pair.KeyFile}
	c.start().leader()
	for _, command := range []string{"user add root:root", "user grant-role root root",
		"user add app:app", "role add app", "user grant-role app app",
		"role grant-permission app readwrite --prefix app/",
		"role grant-permission app read --prefix shown/", "put app/mine 1", "auth enable"} {
		c.begin(command).ends(exitSuccess)
	}
	root := connectAs(t, c.clients[0], "root")
	defer disturb(t, root)()

	login := []string{"--endpoints", secure, "--cacert", ca.File, "--user", "app:app"}
	if code, said, _ := checkUntilDecided(t, append(login, "--prefix=app/")...); code != exitSuccess {
		t.Errorf("exit %d: %s", code, said)
	}
	left, err := root.Get(t.Context(), "app/", clientv3.WithPrefix())
	if err != nil || left.Count != 1 || string(left.Kvs[0].Key) != "app/mine" {
		t.Errorf("the keys afterwards: %v, %v", left, err)
	}
	denied := rpctypes.ErrPermissionDenied.Error()
	for prefix, want := range map[string]int{"other/": exitError, "shown/": exitUndecided} {
		code, said := checkAt(append(login, "--prefix", prefix, "--duration=1s",
			"--save", filepath.Join(t.TempDir(), "history"))...)
		if code != want || !strings.Contains(said, denied) {
			t.Errorf("%s: exit %d, want %d: %s", prefix, code, want, said)
		}
	}
}

// disturb writes another key, and compacts now and then, until stop is called.
func disturb(t *testing.T, c *clientv3.Client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 1; ctx.Err() == nil; n++ {
			if put, err := c.Put(ctx, "foreign", ""); err == nil && n%20 == 0 {
				_, _ = c.Compact(ctx, put.Header.Revision) // a fault may fail it
			}
			sleepUnlessDone(ctx, errorPause/10)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

func TestCheckLinearizability_RefusesBadInput(t *testing.T) {
	file := filepath.Join(t.TempDir(), "history")
	if err := os.WriteFile(file, []byte(`{"format":"detcd history 1","lines":5}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"must be positive": {"--duration=0"},
		"truncated":        {"--history", file},
		"omit --duration":  {"--history", file, "--duration=1s"},
	} {
		code, said := checkAt(append(args, "--endpoints", refusing(t))...)
		if code != exitError && code != exitBadArgs || !strings.Contains(said, want) {
			t.Errorf("%q: exit %d, %s", args, code, said)
		}
	}
}

func TestCoverageGap(t *testing.T) {
	type result = linearizability.Result
	for want, r := range map[string]result{
		"":             {Reads: 100, Writes: 100, Events: 50},
		"a pass needs": {Reads: 1000, Writes: 99, Events: 99},
		"the watchers": {Reads: 100, Writes: 100, Events: 49},
	} {
		if got := coverageGap(r); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%v: got %q, want %q", r, got, want)
		}
	}
}
