package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestReport_TheBaselineIsComparedRoundByRound(t *testing.T) {
	round := func(rate float64) []figure { return []figure{countFigure("events/s", rate, "events/s")} }
	tables := allTables(
		[]outcome{
			newOutcome(1, testWatch, nameDetcd, [][]figure{round(10), nil, round(60)}, "round 2 broke"),
			newOutcome(1, testWatch, nameBaseline, [][]figure{round(20), round(1), round(20)}, ""),
		})
	var text strings.Builder
	writeTables(&text, tables)
	lines := strings.Split(text.String(), "\n")
	for _, want := range []string{
		// The round that failed is left out; there is no etcd to compare with.
		"detcd 35 10 - 60 1.75 (0.50-3.00)",
		"baseline 20 1 - 20",
	} {
		found := false
		for _, line := range lines {
			found = found || strings.HasSuffix(strings.Join(strings.Fields(line), " "), want)
		}
		if !found {
			t.Errorf("no line ends with %q:\n%s", want, text.String())
		}
	}
}

func TestContenders_OfFlags(t *testing.T) {
	for _, c := range []struct {
		o    options
		want string
	}{
		{options{detcd: "d", etcd: "e"}, "detcd etcd"},
		{options{detcd: "d", etcd: "e", baseline: "b"}, "detcd baseline etcd"},
		{options{detcd: "d", etcd: noEtcd, baseline: "b"}, "detcd baseline"},
	} {
		var names []string
		for _, one := range c.o.contenders() {
			names = append(names, one.name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%+v: %s, want %s", c.o, got, c.want)
		}
	}
}

func TestMiddle(t *testing.T) {
	if three, four := median([]float64{9, 1, 5}), median([]float64{9, 1, 5, 3}); three != 5 || four != 4 {
		t.Errorf("of three: %v, of four: %v", three, four)
	}
}

func TestFigures_HaveThreeDigits(t *testing.T) {
	got := []string{formatCount(44903), formatCount(3_004_999), formatCount(7.4), formatDuration(999_700), formatDuration(1234 * time.Millisecond), formatBytes(3.5 * (1 << 30))}
	if want := "44,900|3,000,000|7|1 ms|1.23 s|3.5 GiB"; strings.Join(got, "|") != want {
		t.Errorf("%q, want %s", got, want)
	}
}

func TestUsage_OfABusyProcess(t *testing.T) {
	cmd := exec.Command("sh", "-c", "i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done; echo done; read x")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Skip("no shell here:", err)
	}
	out.Read(make([]byte, 10))
	cpu, rss, err := usage(cmd.Process.Pid)
	if err != nil || cpu <= 0 || rss == 0 {
		t.Errorf("cpu %v, rss %d, %v", cpu, rss, err)
	}
	in.Close()
	cmd.Wait()
	if used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(); cpu > used+10*time.Millisecond {
		t.Errorf("cpu %v, but the process used %v in all", cpu, used)
	}
}
