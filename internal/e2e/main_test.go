package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

var (
	rewrite = flag.Bool("rewrite", false, "write the answers in testdata anew (only with DETCD_E2E_SERVER naming stock etcd)")

	serverBinary  string
	etcdctlBinary string
	stockEtcd     bool // the server under test is stock etcd
	full          = os.Getenv("DETCD_E2E") == "full"
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(processtest.Main(func() int { return run(m) }))
}

func run(m *testing.M) int {
	if err := runMoreAtOnce(); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		return 1
	}
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		return 1
	}
	return m.Run()
}

// runMoreAtOnce lets more parallel tests run than there are processors, unless -parallel was given: what they do most is to wait.
func runMoreAtOnce() error {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if given {
		return nil
	}
	return flag.Set("test.parallel", fmt.Sprint(max(6, runtime.GOMAXPROCS(0))))
}

// prepare builds the binaries that no variable names.
func prepare() (err error) {
	serverBinary = os.Getenv("DETCD_E2E_SERVER")
	if serverBinary == "" {
		serverBinary, err = processtest.ThisBuild.Build("detcd")
		if err != nil {
			return err
		}
	}
	version, err := exec.Command(serverBinary, "--version").Output()
	if err != nil {
		return fmt.Errorf("%s --version: %w", serverBinary, err)
	}
	stockEtcd = !strings.Contains(string(version), "detcd")
	if *rewrite && !stockEtcd {
		return fmt.Errorf("-rewrite takes the answers from stock etcd: set DETCD_E2E_SERVER to it")
	}
	etcdctlBinary, err = processtest.StockEtcd.Build("etcdctl")
	return err
}

// ourEtcdctl returns detcdctl under the name that scripts call, in a directory that has it under its own name, too.
func ourEtcdctl(t testing.TB) string {
	t.Helper()
	path, err := buildOurEtcdctl()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var buildOurEtcdctl = sync.OnceValues(func() (string, error) {
	own, err := processtest.ThisBuild.Build("detcdctl")
	if err != nil {
		return "", err
	}
	path := filepath.Join(filepath.Dir(own), "etcdctl")
	return path, os.Symlink("detcdctl", path)
})

// ownFiles skips a test that is about detcd's own files and refusals when stock etcd is under test.
func ownFiles(t *testing.T) {
	t.Helper()
	if stockEtcd {
		t.Skip("about detcd's own files")
	}
}

// promise logs a duration, and holds it to its bound with DETCD_E2E=full, which needs an idle
// machine. The simulator's scripts test the member's part of each promise in virtual time.
func promise(t testing.TB, what string, took, bound time.Duration) {
	t.Helper()
	t.Logf("%s: %v (promised: %v)", what, took.Round(time.Millisecond), bound)
	if full && took > bound {
		t.Errorf("%s took %v, more than %v", what, took, bound)
	}
}

// attemptTimeout bounds a request that the test repeats, or allows to fail.
const attemptTimeout = 30 * time.Second

// eventually calls try until it returns nil, and fails the test if that hangs.
func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := processtest.Retry(suite.Timeout(), 10*time.Millisecond, try); err != nil {
		t.Fatalf("%s: timed out: %v", what, err)
	}
}
