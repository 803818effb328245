package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/format"
)

// The commands of an introduction work as printed, with the stock etcdctl and with detcdctl under its name.
func TestTour_OneMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	needsToolsOfTour(t)
	m := startCluster(t, 1).members[0]
	tour(t, "etcdctl", etcdctlBinary, m)
	tour(t, "detcdctl", ourEtcdctl(t), m)
}

// They work at each of three members. What may go wrong there lies in what the member is, not in which tool asks it: each tool at each
// member only in the long form.
func TestTour_ThreeMembers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	needsToolsOfTour(t)
	for i, m := range startCluster(t, 3).members {
		if full || i%2 == 0 {
			tour(t, m.name+"/etcdctl", etcdctlBinary, m)
		}
		if full || i%2 == 1 {
			tour(t, m.name+"/detcdctl", ourEtcdctl(t), m)
		}
	}
}

func needsToolsOfTour(t *testing.T) {
	t.Helper()
	needsNetworkOfItsOwn(t, "bash", "curl", "jq", "base64", "grep")
}

func tour(t *testing.T, name, etcdctl string, m *member) {
	t.Run(name, func(t *testing.T) {
		environment := []string{"PYTHON=" + pythonForTour(), "PATH=" + filepath.Dir(etcdctl) + ":/usr/local/bin:/usr/bin:/bin"}
		runInNetworkOfItsOwn(t, "testdata/tour.sh", m.client, environment)
	})
}

// A server started as an introduction starts it serves an etcdctl without any flags.
func TestTour_QuickSetup(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "curl", "jq")
	runInNetworkOfItsOwn(t, "testdata/quick-setup.sh", "", []string{"SERVER=" + serverBinary, "PATH=" + filepath.Dir(etcdctlBinary) + ":/usr/local/bin:/usr/bin:/bin"})
}

// pythonForTour returns a Python with the gRPC client, or nothing.
func pythonForTour() string {
	const python = "/usr/bin/python3"
	if exec.Command(python, "-c", "import etcd3").Run() != nil {
		return ""
	}
	return python
}

// needsNetworkOfItsOwn skips the test where there can be no network namespace, or a tool is missing.
func needsNetworkOfItsOwn(t *testing.T, tools ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root for a network in which port 2379 is free")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s", tool)
		}
	}
}

// runInNetworkOfItsOwn runs a script in a new network namespace, in which localhost:2379 leads to target, if there is one. So commands can be
// used as printed, whatever else runs on the machine.
func runInNetworkOfItsOwn(t *testing.T, script, target string, environment []string) {
	t.Helper()
	runInNetworkWith(t, script, environment, syscall.CLONE_NEWPID, func() error {
		if target == "" {
			return nil
		}
		for i, address := range []string{"127.0.0.1:2379", "[::1]:2379"} {
			apiServer, err := net.Listen("tcp", address)
			if err == nil {
				t.Cleanup(processtest.NewProxy(apiServer, target).Close)
			} else if i == 0 { // without IPv6 the first is enough
				return err
			}
		}
		return nil
	})
}

// runInNetworkWith runs a script in a new network namespace. What is mounted there is its own, too. Before that, it calls listen, whose sockets are in that network.
// Among the further namespaces should be CLONE_NEWPID: then the system kills whatever the script has started when that ends, or the test's process does.
func runInNetworkWith(t *testing.T, script string, environment []string, further uintptr, listen func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	path, err := filepath.Abs(script)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, "bash", path)
	dir := t.TempDir()
	cmd.Env = append([]string{"DIR=" + dir, "HOME=" + t.TempDir(), "LC_ALL=C.UTF-8"}, environment...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Unshareflags: syscall.CLONE_NEWNS, Cloneflags: further}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // and what it started
	cmd.WaitDelay = 5 * time.Second
	// The shell counts as a member, as its output includes that of the servers that it starts.
	shell := newMember(t, script, "", filepath.Join(t.TempDir(), "output")).process
	start := func() error { return shell.Start(cmd) }
	if err := startInNewNetwork(listen, start); errors.Is(err, unix.EPERM) {
		t.Skipf("this system allows no network namespaces: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	<-shell.Process().Exited
	text := shell.LogText()
	t.Log(text)
	if state := shell.Process().State; !state.Success() {
		t.Errorf("%s: %v", script, state)
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log")) // the pattern is well-formed
	for _, log := range logs {
		checkLog(t, filepath.Base(log), string(must[[]byte](t)(os.ReadFile(log))))
	}
	if refusal := refusedMember.FindString(text); refusal != "" {
		t.Errorf("the cluster takes a member's own request for that of a client: %s", refusal)
	}
}

// checkLog scans the output of a server that no processtest.Member has started.
func checkLog(t *testing.T, name, log string) {
	t.Helper()
	if bug := processtest.FindBug(log); bug != "" && !stockEtcd {
		t.Errorf("%s shows a bug:\n%s", name, bug)
	}
}

// refusedMember is what a member says that was refused when it published its name.
var refusedMember = regexp.MustCompile(`failed to publish .*InvalidArgument.*`)

// startInNewNetwork calls listen and start in a new network namespace with only a loopback device.
func startInNewNetwork(listen, start func() error) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // for ever: this thread alone is in the namespace
		started <- func() error {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return err
			}
			if err := raiseLoopback(); err != nil {
				return err
			}
			if err := listen(); err != nil {
				return err
			}
			return start()
		}()
		select {} // The end of the thread would end all processes that it has started (processtest.KillOnParentExit), also those of other tests.
	}()
	return <-started
}

// raiseLoopback brings the loopback interface of the thread's namespace up.
func raiseLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("a socket to raise the loopback interface: %w", err)
	}
	defer unix.Close(socket)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
		return fmt.Errorf("raise the loopback interface: %w", err)
	}
	return nil
}

// Those of docs/undo.md do. Those for Kubernetes are left to `make kube-test`.
func TestTour_Undo(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "curl", "grep")
	// As the page says, a new cluster records no times until its format version is raised. A script
	// can be faster than that.
	raised := [2]string{"endpoint health", fmt.Sprintf("COMMAND\nuntil curl -s localhost:2379/metrics |"+
		" grep -x 'detcd_format_version %d'; do sleep 0.05; done", format.Newest)}
	leftOut := [2]string{"/registry/", ":"}
	around := [][2]string{raised, leftOut, leftOut, leftOut}
	story{page: "../../docs/undo.md", ctl: ourEtcdctl(t), around: around}.run(t)
}

// Those of docs/quickstart.md do.
func TestTour_TenMinutes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash")
	runPage(t, "../../docs/quickstart.md", ourEtcdctl(t))
}
