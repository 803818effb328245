package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/cluster"
)

// asCommand makes the test binary act as detcd-sim, also for the workers that it starts.
const asCommand = "DETCD_SIM_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
		return
	}
	m.Run()
}

func execute(t *testing.T, dir, args string) (stdout, stderr string, code int) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), self, strings.Fields(args)...)
	cmd.Env = append(os.Environ(), asCommand+"=1")
	cmd.Dir = dir
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func TestCommandLine(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	dir := t.TempDir()
	failing := []byte("set Members 3\nset FaultPhase 10s\n5s crash who=nobody\n")
	if err := os.WriteFile(filepath.Join(dir, "bad.plan"), failing, 0o600); err != nil {
		t.Fatal(err)
	}
	idle := []byte("3s pause who=m1 for=5s\n4s pause who=m1\n")
	if err := os.WriteFile(filepath.Join(dir, "idle.plan"), idle, 0o600); err != nil {
		t.Fatal(err)
	}
	const commands = `sim shrink .*sim plan .*sim diff .*sim debug .*members=.*-timeline`
	const line = `seed=32 fingerprint=\w{16} members=\d+ simulated=\d+s events=\d+ ops=\d+ ` +
		`crashes=\d+ partitions=\d+ result=ok\n$`
	for _, c := range []struct {
		args           string
		code           int
		stdout, stderr string
	}{
		{"help", 0, commands, "^$"},
		{"-h", 2, "^$", commands},
		{"help shrink", 0, "^$", "-within"},
		{"-seeds=1 42", 2, "^$", `unexpected argument "42"`},
		{"-seed=32 shrink", 2, "^$", `unexpected argument "shrink"`},
		{"shrink 42", 2, "^$", `unexpected argument "42"`},
		{"plan 42", 2, "^$", `unexpected argument "42"`},
		{"debug 42", 2, "^$", `unexpected argument "42"`},
		{"-seed=1 -for=1s", 1, "^$", "use it with -from"},
		{"-seeds=1 -timeline", 1, "^$", "add -seed=N"},
		{"-seed=32", 0, "^" + line, "^$"},
		{"-seed=32 -kind=disk", 0, `^seed=32 .* result=ok kind=disk\n$`, "^$"},
		{"-kind=dusk", 2, "^$", "use one of liveness, disk"},
		{"-seed=32 -members=2 -faults=pause,crash -duration=10s -clients=7", 0,
			` members=2 .* result=ok clients=7 duration=10s faults=crash:[1-9]\d*,pause:[1-9]`, "^$"},
		{"plan -seed=32 -members=4 -faults=pause -duration=10s -clients=7", 0,
			`\nset Members 4\n.*\nset Clients 7\n.*\nset FaultPhase 10s\n.*s pause `, "^$"},
		{"shrink -seed=32 -members=4 -faults=none -duration=5s", 1, "^$", "not fail: .* members=4 "},
		{"-seeds=2 -faults=none -duration=5s", 0, `^processes +0 crashes.*time +10s,.*PASS: 2 `, "2/2"},
		{"-seeds=1 -members=2", 0, `focused runs 1 backup, 1 clients, 1 disk, 1 membership\n`, "1/1"},
		{"-seeds=1 -members=9 -limit=1ms", 1, `-seed=1 -kind=liveness -members=9\n`, "FAILED"},
		{"-members=0", 2, "^$", "from 1 to 50"},
		{"-duration=300", 2, "^$", "such as 90s"},
		{"-faults=crash,split", 2, "^$", `"split"; use none, or any of partition, `},
		{"-faults=none,crash", 2, "^$", "none excludes"},
		{"-members=1 -faults=partition", 1, "^$", "needs -members=2"},
		{"debug -at=1 -members=2 -kind=liveness", 1, "^$", "needs -members=3"},
		{"-kind=disk -clients=3", 1, "^$", "remove -kind"},
		{"-plan=bad.plan -members=3", 1, "^$", "edit the plan"},
		{"-seed=32 -timeline", 0, `^setup .*\nPASS [^\n]*\n` + line, "^$"},
		{"-plan=bad.plan -timeline", 1, `5.0s +-- INVARIANT.*\nFAIL .*result=FAILED\S+\n$`, "^$"},
		{"-plan=idle.plan", 0, "result=ok", "^warning: 4s pause who=m1: the fault did nothing"},
		// sim/mutants reads these two lines.
		{"-plan=bad.plan", 1, `^seed=[^\n]*\nthe plan violated the invariant: `, "^$"},
		{"-from=32 -seeds=2", 0, `^([^\n]*\n){5,30}PASS: 2 of 2 seeds \(32 to 33\)\n$`,
			`^0/2 seeds.*\n1/2 seeds.*\n2/2 seeds, 0 failed\n$`},
		{"-from=32 -for=1ms -procs=1 -kind=liveness", 0,
			`PASS: 20 of 20 seeds \(32 to 51\)\n$`, "left"},
		{"-from=32 -seeds=1 -marks", 0, `^marks +\d+ of \d+ reached.*\nPASS[^\n]*\n$`, "1/1"},
		{"-seed=42 -limit=1ms", 1, "^$", `loop at event \d+.*debug -at=\d+ -seed=42\n.*sim.Simulate`},
		{"-from=4 -seeds=2 -limit=1ms -kind=whole", 1,
			`-seed=4\nStopped early.*\nFAIL: 1 of 1 seeds failed: 4 \(1 timed out or crashed\)\n$`,
			`\nseed=4 result=FAILED`}, // make canary needs the seed at the start of a line
		{"-from=4 -seeds=2 -limit=1ms -keep-going", 1,
			`FAIL: 2 of 2 seeds failed: 4/liveness 5/liveness `, "2 failed"},
	} {
		stdout, stderr, code := execute(t, dir, c.args)
		if code != c.code || !regexp.MustCompile("(?s)"+c.stdout).MatchString(stdout) ||
			!regexp.MustCompile("(?s)"+c.stderr).MatchString(stderr) {
			t.Errorf("want %+v, got exit code %d\nstdout: %s\nstderr: %s", c, code, stdout, stderr)
		}
	}
}

func TestGroupByInvariant_ListsTheLargestGroupFirst(t *testing.T) {
	got := groupByInvariant([]sim.Result{
		{Seed: 1, Failure: &cluster.Failure{Invariant: "durability"}},
		{Seed: 2, Kind: "disk", Failure: &cluster.Failure{Invariant: "liveness"}},
		{Seed: 3},
		{Seed: 4, Failure: &cluster.Failure{Invariant: "liveness"}},
	})
	const want = "\nFailed runs by invariant:\n" +
		"     2  liveness: 2/disk 4\n     1  durability: 1\n     1  no result: 3\n"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestJSON_IsTheOnlyOutput(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	stdout, stderr, code := execute(t, t.TempDir(), "-from=32 -seeds=1 -json")
	var s summary
	err := json.Unmarshal([]byte(stderr+stdout), &s)
	if err != nil || code != 0 || s.Totals.Runs != 1 || len(s.Totals.Marks) == 0 {
		t.Fatalf("exit code %d, %v:\n%s%s", code, err, stderr, stdout)
	}
}

func TestVerdict_FailsIfManySeedsMissAFloorOrAMark(t *testing.T) {
	for seeds, want := range map[uint64]string{
		499:               "PASS",
		500:               "FAIL: all 500 seeds passed, but checked too little",
		sim.ManySeeds - 1: "FAIL: all 2999 seeds passed, but checked too little",
		sim.ManySeeds:     "FAIL: all 3000 seeds passed, but missed 1 of the coverage marks",
	} {
		m := &coordinator{flags: flags{from: 1, seeds: seeds}}
		m.sum.Totals = sim.Totals{Runs: seeds, Marks: sim.Marks{{Name: "never reached"}}}
		got := m.verdict()
		if !strings.HasPrefix(got, "\n"+want) || seeds >= 500 && !strings.Contains(got, "too little") {
			t.Errorf("%d seeds: %s", seeds, got)
		}
	}

	m := &coordinator{flags: flags{from: 1, seeds: 600}, failed: []sim.Result{{Seed: 7, Kind: "disk"}}}
	m.sum.Totals.Runs = 600
	m.sum.Focused = map[string]*sim.Totals{"disk": {Runs: 600, Failed: 1}}
	got := m.verdict()
	wants := []string{"whole runs: log replay", "disk runs: 0 I/O errors", "failed: 7/disk"}
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("after a failed run, the verdict lacks %q: %s", want, got)
		}
	}
}
