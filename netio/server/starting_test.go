package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/inspectpb"
)

// outage is a cluster of three whose members are stopped and restarted.
type outage struct {
	*testing.T
	ctx     context.Context
	servers []*Server
	tls     *tls.Config // of clients
}

func newOutage(t *testing.T) *outage {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	t.Cleanup(cancel)
	return &outage{T: t, ctx: ctx, servers: startThree(t, func(c *config.Member) {
		c.HeartbeatInterval = 30 * time.Millisecond
		c.ElectionTimeout = 300 * time.Millisecond
		c.InitialCorruptCheck = true
		c.UI = true
		c.BcryptCost = 4
	})}
}

func (o *outage) must(_ any, err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o *outage) stop() {
	for _, s := range o.servers {
		o.must(nil, s.Close(o.ctx))
	}
}

func (o *outage) restart(c config.Member) *Server { return o.restartWith(c, Options{}) }

func (o *outage) restartWith(c config.Member, options Options) *Server {
	s, err := StartWithin(o.ctx, c, options)
	o.must(s, err)
	o.Cleanup(func() { _ = s.Close(cancelledContext()) })
	return s
}

var diagnosticMark = grpc.WithMaxHeaderListSize(inspectpb.DiagnosticHeaderListSize)

func (o *outage) connect(s *Server, options ...grpc.DialOption) *grpc.ClientConn {
	security := insecure.NewCredentials()
	if o.tls != nil {
		security = credentials.NewTLS(o.tls)
	}
	options = append(options, grpc.WithTransportCredentials(security))
	conn, err := grpc.NewClient(s.ClientAddr().String(), options...)
	o.must(conn, err)
	o.Cleanup(func() { conn.Close() })
	return conn
}

// fetch returns the status and body of a response, or the error.
func (o *outage) fetch(s *Server, path, body, origin string) string {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(o.ctx, method, s.instance().listeners[0].url()+path,
		strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.Header.Set("Origin", origin)
	transport := &http.Transport{TLSClientConfig: o.tls.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	if !s.instance().serving.Load() && !response.Close {
		return "the connection can be reused"
	}
	text, _ := io.ReadAll(response.Body)
	return response.Status + " " + string(text)
}

func TestStarting_ServesOnlyDiagnostics(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) { testOnlyDiagnostics(newOutage(t), scheme) })
	}
}

func testOnlyDiagnostics(o *outage, scheme string) {
	o.must(dial(o.T, o.servers[0]).Put(o.ctx, "key", "old"))
	o.must(nil, o.servers[0].Close(o.ctx))
	o.must(dial(o.T, o.servers[1]).Put(o.ctx, "key", "new"))
	o.stop()
	c := o.servers[0].config
	if scheme == "https" {
		c.ListenClientURLs[0].Scheme = scheme
		c.ClientTLS.Auto = true
		c.ClientTLS.AutoYears = 1
		o.tls = &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1", "h2"}}
	}
	s := o.restart(c)

	const readJSON = `{"key": "a2V5", "serializable": true}`
	read := &pb.RangeRequest{Key: []byte("key"), Serializable: true}
	ordinary := o.connect(s)
	waiting := make(chan bool, 4) // whether each got the current result
	go func() {
		r, _ := pb.NewKVClient(ordinary).Range(o.ctx, read)
		waiting <- r.GetCount() == 1 && string(r.Kvs[0].Value) == "new"
	}()
	for _, body := range []string{readJSON, strings.Repeat(" ", 64<<10) + readJSON} {
		go func() { waiting <- strings.Contains(o.fetch(s, "/v3/kv/range", body, ""), "bmV3") }()
	}
	go func() {
		waiting <- strings.HasPrefix(o.fetch(s, "/health?serializable=true", "", ""), "200")
	}()

	for _, r := range []struct{ path, body, want string }{
		{"/livez", "", "200 OK ok"},
		{"/metrics", "", "etcd_server_has_leader 0"},
		{"/ui/", "", "<html"},
		{"/v3/maintenance/status", "{}", "no leader"},
		{"/v3/cluster/member/list", "{}", "peerURLs"},
		{"/v3/detcd/activity", "{}", "serves only diagnostics"},
		{"/v3/detcd/report", "{}", "serves only diagnostics"},
		{"/v3/kv/range", readJSON, "needs quorum"},
		{"/v3/detcd/find", `{"pattern": "k"}`, "needs quorum"},
		{"/v3/watch", `{"create_request": {"key": "a2V5", "start_revision": 1}}`, "needs quorum"},
		{"/v3/maintenance/snapshot", "{}", "needs quorum"},
	} {
		got := o.fetch(s, r.path, r.body, s.instance().listeners[0].url())
		if !strings.Contains(got, r.want) || strings.Contains(got, "a2V5") {
			o.Errorf("%s: want %q and no key, got %.300s", r.path, r.want, got)
		}
	}
	marked := o.connect(s, diagnosticMark)
	if r, err := pb.NewKVClient(marked).Range(o.ctx, read); !errors.Is(err, inspectpb.ErrStarting) {
		o.Errorf("read on a diagnostic connection: %v, %v", r, err)
	}
	health, err := healthpb.NewHealthClient(marked).Check(o.ctx, &healthpb.HealthCheckRequest{})
	if health.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
		o.Errorf("gRPC health: %v, %v", health, err)
	}
	if s.instance().isReady() || len(waiting) > 0 || ordinary.GetState() == connectivity.Ready {
		o.Errorf("looks ready: %d responses, connection %v", len(waiting), ordinary.GetState())
	}

	o.restart(o.servers[1].config)
	for range cap(waiting) {
		if !<-waiting {
			o.Error("a request that waited for quorum failed, or read a stale value")
		}
	}
	o.must(pb.NewKVClient(marked).Range(o.ctx, read))
}

func TestStarting_Authenticates(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for name, want := range map[string]error{
		"enabled":     rpctypes.ErrGRPCUserEmpty,
		"missed":      inspectpb.ErrStarting,
		"empty state": inspectpb.ErrStarting,
		"chart":       inspectpb.ErrStarting,
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage(t)
			c := o.servers[0].config
			client := dial(t, o.servers[0])
			if name != "chart" {
				o.must(client.UserAdd(o.ctx, "root", "pw"))
				o.must(client.UserGrantRole(o.ctx, "root", "root"))
			}
			token := ""
			switch name {
			case "enabled":
				o.must(client.AuthEnable(o.ctx))
				login, err := client.Authenticate(o.ctx, "root", "pw")
				o.must(login, err)
				token = login.Token
				// The next WAL write records that AuthEnable is committed.
				ctx := metadata.AppendToOutgoingContext(o.ctx, rpctypes.TokenFieldNameGRPC, token)
				o.must(client.Put(ctx, "key", "value"))
			case "missed":
				o.must(nil, o.servers[0].Close(o.ctx))
				o.must(dial(t, o.servers[1]).AuthEnable(o.ctx))
			case "empty state":
				c.DataDir = t.TempDir()
			}
			o.stop()
			s := o.restartWith(c, Options{ExpectsAuth: name == "chart"})
			inspect := inspectpb.NewInspectClient(o.connect(s, diagnosticMark))
			_, err := inspect.Report(o.ctx, &inspectpb.ReportRequest{})
			if name == "empty state" && inspectpb.AwaitingReason(err) != "" {
				err = inspectpb.ErrStarting // that refusal also names the missing members
			}
			if !errors.Is(err, want) {
				t.Errorf("anonymous report: got %v, want %v", err, want)
			}
			if token != "" {
				ctx := metadata.AppendToOutgoingContext(o.ctx, rpctypes.TokenFieldNameGRPC, token)
				o.must(inspect.Report(ctx, &inspectpb.ReportRequest{}))
			}
		})
	}
}

func TestStarting_DropsClientsThatGiveUp(t *testing.T) {
	suite.Long(t, suite.RealTime)
	o := newOutage(t)
	o.stop()
	s := o.restart(o.servers[0].config)
	conn, err := net.Dial("tcp", s.ClientAddr().String())
	o.must(conn, err)
	defer conn.Close()
	o.must(io.WriteString(conn, "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	o.must(nil, conn.(*net.TCPConn).CloseWrite())
	o.must(nil, conn.SetDeadline(time.Now().Add(suite.Timeout())))
	if got, err := io.ReadAll(conn); len(got) > 0 || err != nil {
		t.Errorf("want the connection closed without a response, got %q, %v", got, err)
	}
}

// A diagnostic connection that was opened before the election must not get in either.
func TestStarting_HoldsClientsUntilAuthIsEnabled(t *testing.T) {
	suite.Long(t, suite.RealTime)
	o := newOutage(t)
	o.stop()
	inProcess := bufconn.Listen(64 << 10)
	c := o.servers[0].config
	c.ClientListeners = []net.Listener{inProcess}
	s := o.restartWith(c, Options{HoldUntilAuth: true})
	put := &pb.PutRequest{Key: []byte("key")}
	diagnostic := pb.NewKVClient(o.connect(s, diagnosticMark))
	mustRefuse := func(client pb.KVClient, want error) {
		t.Helper()
		if _, err := client.Put(o.ctx, put); !errors.Is(err, want) {
			t.Fatalf("an anonymous put: got %v, want %v", err, want)
		}
	}
	mustRefuse(diagnostic, inspectpb.ErrStarting)
	o.restart(o.servers[1].config)
	auth := pb.NewAuthClient(o.connect(s, grpc.WithContextDialer(
		func(ctx context.Context, _ string) (net.Conn, error) { return inProcess.DialContext(ctx) })))
	o.must(auth.UserAdd(o.ctx, &pb.AuthUserAddRequest{Name: "root", Password: "pw"}))
	o.must(auth.UserGrantRole(o.ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	mustRefuse(diagnostic, inspectpb.ErrStarting)
	if s.instance().isReady() {
		t.Error("the member is ready without authentication")
	}
	o.must(auth.AuthEnable(o.ctx, &pb.AuthEnableRequest{}))
	mustRefuse(pb.NewKVClient(o.connect(s)), rpctypes.ErrGRPCUserEmpty)
}
