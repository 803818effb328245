package bitnami

import (
	"bytes"
	"context"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

func loopbackConfig(t *testing.T) config.Member {
	c := config.Default()
	c.DataDir = t.TempDir()
	c.Logger = zap.NewNop()
	c.ListenPeerURLs = nil
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	return c
}

func startServer(t *testing.T, c config.Member, options server.Options) *server.Server {
	t.Helper()
	s, err := server.StartWithin(t.Context(), c, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(context.Background()) })
	return s
}

func TestProtector_FirstClientMustLogIn(t *testing.T) {
	suite.Long(t, suite.RealTime)
	e, _, err := Read([]string{"ETCD_ROOT_PASSWORD_FILE=" + tempFile(t, "\ufeffa long phrase \r\n")})
	if err != nil || !strings.Contains(strings.Join(e.Warnings(), ""), "user passwd root") {
		t.Fatalf("error %v, warnings %q", err, e.Warnings())
	}
	c := loopbackConfig(t)
	var options server.Options
	protector := e.AuthEnabler(&c, &options)
	s := startServer(t, c, options)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	client, err := clientv3.New(
		clientv3.Config{Endpoints: []string{s.ClientAddr().String()}, Logger: c.Logger})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	go protector.Run(ctx)
	if _, err := client.Put(ctx, "key", "value"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("an anonymous put: %v", err)
	}
	if _, err := client.Authenticate(ctx, root, "a long phrase"); err != nil {
		t.Error(err)
	}
}

// A shadow refuses the writes that enable authentication. If it held its clients, none could
// promote it.
func TestProtector_ShadowOfAnOpenSourceServes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	e, _, err := Read([]string{"ETCD_ROOT_PASSWORD=secret"})
	if err != nil {
		t.Fatal(err)
	}
	c := loopbackConfig(t)
	c.InitialClusterToken = "shadow"
	c.Follow = []string{"http://" + startServer(t, loopbackConfig(t),
		server.Options{}).ClientAddr().String()}
	var options server.Options
	protector := e.AuthEnabler(&c, &options)
	shadow := startServer(t, c, options)
	go protector.Run(t.Context())
	select {
	case <-shadow.Ready():
	case err := <-shadow.Failed():
		t.Fatal(err)
	case <-time.After(suite.Timeout()):
		t.Fatal("the shadow holds its clients")
	}
}

// The chart's image keeps a trailing space, so an existing cluster's password can have one.
func TestAdvice_OfAPasswordWithSpaces(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const file = "secret \n"
	c := loopbackConfig(t)
	var options server.Options
	protector := (&Environment{password: "secret "}).AuthEnabler(&c, &options)
	endpoint := startServer(t, c, options).ClientAddr().String()
	protector.Run(t.Context())
	e, _, err := Read([]string{"ETCD_ROOT_PASSWORD_FILE=" + tempFile(t, file)})
	if err != nil {
		t.Fatal(err)
	}
	detcdctl := func(password string, args ...string) ([]byte, error) {
		timeout := suite.Timeout().String()
		cmd := exec.Command(processtest.ThisBuild.Binary(t, "detcdctl"), append(args,
			"--endpoints="+endpoint, "--user=root:"+password, "--dial-timeout="+timeout,
			"--command-timeout="+timeout)...)
		cmd.Stdin = strings.NewReader(file)
		return cmd.CombinedOutput()
	}
	if out, _ := detcdctl(e.password, "member", "list"); !bytes.Contains(out, []byte("invalid user")) {
		t.Fatalf("a pod's login before the change: %s", out)
	}
	if out, err := detcdctl("secret ", "user", "passwd", root, "--interactive=false"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := detcdctl(e.password, "member", "list"); err != nil {
		t.Errorf("a pod's login after the change: %v: %s", err, out)
	}
}

func TestRead_PasswordFileHasOneLine(t *testing.T) {
	e, _, err := Read([]string{"ETCD_ROOT_PASSWORD_FILE=" + tempFile(t, "secret\n")})
	if err != nil || len(e.Warnings()) > 0 {
		t.Errorf("error %v, warnings %q", err, e.Warnings())
	}
	if _, _, err := Read([]string{"ETCD_ROOT_PASSWORD_FILE=" + tempFile(t, "a\nb\n")}); err == nil {
		t.Error("two lines are accepted")
	}
}
