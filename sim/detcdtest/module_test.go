package detcdtest_test

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

var inModule = flag.Bool("module", false, "test the last commit from another module, which is slow")

// userModule is a module that has the examples, and gets detcd from this repository by git.
type userModule struct {
	dir string
	env []string
}

func newUserModule(t *testing.T) userModule {
	output := func(name string, args ...string) string {
		return strings.TrimSpace(string(must(exec.Command(name, args...).Output())))
	}
	output("go", "mod", "download")
	root, temp := output("git", "rev-parse", "--show-toplevel"), t.TempDir()
	downloads := filepath.Join(output("go", "env", "GOMODCACHE"), "cache", "download")
	m := userModule{dir: filepath.Join(temp, "app"), env: append(os.Environ(),
		"GOPROXY=file://"+filepath.ToSlash(downloads), "GOPRIVATE=github.com/detcd", "GOSUMDB=off",
		"GONOPROXY=github.com/detcd", "GOFLAGS=-modcacherw -trimpath -pgo=off", "GOWORK=off",
		"GOMODCACHE="+filepath.Join(temp, "modules"), "GOBIN="+temp,
		"GOCACHE="+output("go", "env", "GOCACHE"), "XDG_CACHE_HOME="+temp,
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+root+".insteadOf",
		"GIT_CONFIG_VALUE_0=https://github.com/detcd/detcd",
	)}
	must(0, os.CopyFS(m.dir, os.DirFS("examples")))
	commit := output("git", "rev-parse", "HEAD")
	m.must(t, "go", "mod", "init", "example.com/app")
	m.must(t, "go", "get", "github.com/detcd/detcd/sim/detcdtest@"+commit,
		"github.com/detcd/detcd/cmd/detcd-sim@"+commit)
	m.must(t, "go", "get", "-t", ".")
	m.must(t, "go", "install", "github.com/detcd/detcd/cmd/detcd-sim")
	return m
}

func (m userModule) run(name string, args ...string) (output string, passed bool) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = m.dir, m.env
	text, err := cmd.CombinedOutput()
	return string(text), err == nil
}

func (m userModule) must(t *testing.T, name string, args ...string) string {
	t.Helper()
	output, passed := m.run(name, args...)
	if !passed {
		t.Fatalf("%s %s:\n%s", name, args, output)
	}
	return output
}

func (m userModule) files() map[string]string {
	files := map[string]string{}
	for _, name := range must(fs.Glob(os.DirFS(m.dir), "*")) {
		if path := filepath.Join(m.dir, name); !must(os.Stat(path)).IsDir() {
			files[name] = string(must(os.ReadFile(path)))
		}
	}
	return files
}

var examples = strings.Fields(
	"Cache Campaign Counter Leader ListAndWatch Lock Register Retry Settings SilentWatch")

// wantCaught checks the output of an example with -buggy.
func wantCaught(t *testing.T, example, output string) {
	t.Helper()
	seed := regexp.MustCompile(
		`--- FAIL: Test` + example + `/seed=(\d+).*\n +\w+_test\.go:\d+: (.*)`)
	if match := seed.FindStringSubmatch(output); match != nil {
		t.Logf("%s is caught by seed %s: %s", example, match[1], match[2])
	} else {
		t.Errorf("%s is not caught:\n%s", example, output)
	}
}

func TestExamples_CatchTheirBugs(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	t.Parallel()
	suite.DependOnSources(t)
	test := exec.Command("go", "test", "-vet=off", "./examples", "-buggy")
	test.Env = append(os.Environ(), "DETCDTEST_SHRINK=0")
	output, _ := test.CombinedOutput()
	for _, example := range examples {
		wantCaught(t, example, string(output))
	}
	wantCaught(t, "Barrier", string(output))
	if !regexp.MustCompile(`(?s)app panics: .*nil pointer.*\(\*Queue\)\.Dequeue`).Match(output) {
		t.Errorf("Queue.Dequeue does not panic:\n%s", output)
	}
}

// The manual's programs use detcd as a dependency. They need no network, and share the module and
// build caches with this test.
func TestManual_ProgramsRunInAnotherModule(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	root := must(filepath.Abs("../.."))
	ca := tlstest.NewAuthority(t, "ca")
	member := ca.Issue("member", nil)
	m := userModule{dir: t.TempDir(), env: append(os.Environ(),
		"GOWORK=off", "GOPROXY=off", "GOSUMDB=off",
		"PEERS="+strings.Join(processtest.Addresses(t, 3), " "),
		"CERT="+member.CertFile, "KEY="+member.KeyFile, "CA="+ca.File,
	)}
	must(0, os.CopyFS(m.dir, os.DirFS(filepath.Join(root, "internal", "e2e", "examples"))))
	sums := must(os.ReadFile(filepath.Join(root, "go.sum")))
	must(0, os.WriteFile(filepath.Join(m.dir, "go.sum"), sums, 0o644))
	m.must(t, "go", "mod", "edit", "-replace=github.com/detcd/detcd="+root)
	test := func(args ...string) []string {
		timeout := fmt.Sprint("-timeout=", suite.Timeout())
		return append([]string{"test", "-mod=mod", "-vet=off", "-count=1", timeout}, args...)
	}

	// The tutorial begins with a bug, and then corrects it.
	output, passed := m.run("go", test("./etcdtest", "-run=TestRegister", "-failfast")...)
	if passed || !strings.Contains(output, "the service is not registered") {
		t.Errorf("the tutorial's bug is not caught:\n%s", output)
	}
	fixed := strings.Replace(m.files()["register.go"], tutorialBug, tutorialFix, 1)
	must(0, os.WriteFile(filepath.Join(m.dir, "register.go"), []byte(fixed), 0o644))
	m.must(t, "go", test("./...")...)
}

func TestModule(t *testing.T) {
	if !*inModule {
		t.Skip("needs -module: make detcdtest-test")
	}
	m := newUserModule(t)
	for _, example := range examples {
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			pattern := "-run=^Test" + example + "$"
			output, _ := m.run("go", "test", pattern, "-buggy")
			wantCaught(t, example, output)
			output = m.must(t, "env", "DETCDTEST_SEEDS=500", "go", "test", "-v", "-timeout=50m", pattern)
			if n := strings.Count(output, "--- PASS: Test"+example+"/seed="); n != 500 {
				t.Errorf("%d seeds passed", n)
			}
		})
	}
	t.Run("Barrier", func(t *testing.T) {
		t.Parallel()
		testBarrierReports(t, m)
	})
	t.Run("replay", func(t *testing.T) {
		t.Parallel()
		testReplay(t, m)
	})
}

// testBarrierReports checks that each short timeline has the compaction that canceled the watch.
func testBarrierReports(t *testing.T, m userModule) {
	m.must(t, "go", "test", "-c", "-o=../examples.test")
	failures := 0
	for seed := 1; seed <= 20; seed++ {
		output, passed := m.run("env", fmt.Sprint("DETCDTEST_SEED=", seed), "DETCDTEST_SEEDS=1",
			"../examples.test", "-test.run=^TestBarrier$", "-buggy")
		if passed {
			continue
		}
		failures++
		canceled := regexp.MustCompile(`compacted to (revision \d+)`).FindStringSubmatch(output)
		if canceled == nil || !strings.Contains(output, "FAULT  compact to "+canceled[1]+"\n") {
			t.Errorf("the report lacks the compaction:\n%s", output)
		}
	}
	t.Logf("%d of 20 seeds fail", failures)
	if failures == 0 {
		t.Error("the defect is not caught")
	}
}

// replayOnly has what a bubble forbids, and what is random natively.
const replayOnly = `package examples

import (
	"os"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

func TestPortsAndFiles(t *testing.T) {
	c := detcdtest.Start(t, detcdtest.Config{})
	client, err := clientv3.NewFromURLs(c.Host("app").Endpoints())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var mu sync.Mutex
	for key := range map[string]bool{"a": true, "b": true, "c": true} {
		go func() {
			mu.Lock()
			defer mu.Unlock()
			client.Put(t.Context(), key, "")
		}()
	}
	time.Sleep(time.Minute)
	got, err := client.Get(t.Context(), "", clientv3.WithPrefix())
	if err != nil || got.Count != 3 {
		t.Error(got, err)
	}
	text, err := os.ReadFile("go.mod")
	if err != nil || os.WriteFile(t.TempDir()+"/copy", text, 0o600) != nil {
		t.Error("no files:", err)
	}
}

func TestSpin(t *testing.T) {
	for {
	}
}
`

func testReplay(t *testing.T, m userModule) {
	must(0, os.WriteFile(filepath.Join(m.dir, "replay_test.go"), []byte(replayOnly), 0o644))
	before, command := m.files(), filepath.Join(m.dir, "..", "detcd-sim")

	search, passed := m.run(command, "replay", "-seeds=30", "-run=TestRetry", ".", "-buggy")
	failed := regexp.MustCompile(`seed (\d+) failed\. The same`).FindStringSubmatch(search)
	if passed || failed == nil {
		t.Fatalf("the search finds no failure:\n%s", search)
	}
	fingerprints := map[string]bool{}
	for i := range 20 {
		output, passed := m.run(command, "replay",
			"-seed="+failed[1], "-run=TestRetry", ".", "-buggy")
		fingerprints[regexp.MustCompile(`fingerprint=\w+`).FindString(output)] = true
		if _, run, _ := strings.Cut(output, "\n"); passed || !strings.HasSuffix(search, run) {
			t.Fatalf("run %d differs:\n%s\nThe search printed:\n%s", i, output, search)
		}
	}
	t.Log("20 runs:", fingerprints)
	if len(fingerprints) != 1 || fingerprints[""] {
		t.Error("want one fingerprint")
	}

	m.must(t, command, "replay", "-seeds=2", "-run=TestLock|TestPortsAndFiles")
	output, passed := m.run(command, "replay", "-run=TestSpin", "-watchdog=2s")
	if passed || !strings.Contains(output, "virtual time has stopped") {
		t.Errorf("a busy loop: %s", output)
	}
	if !maps.Equal(before, m.files()) {
		t.Error("replay changed the module")
	}
}
