package suite

import (
	"flag"
	"strings"
	"testing"
	"time"
)

// setFlag changes a flag of go test, which has already acted on it.
func setFlag(t *testing.T, name, value string) {
	f := flag.Lookup(name).Value
	old := f.String()
	t.Cleanup(func() { _ = f.Set(old) })
	if err := f.Set(value); err != nil {
		t.Fatal(err)
	}
}

// skipRecorder is a test that notes a skip, and goes on.
type skipRecorder struct {
	testing.TB
	format string
}

func (r *skipRecorder) Skipf(format string, _ ...any) { r.format = format }

func TestTiers_OnlyAPlainRunIsQuick(t *testing.T) {
	for _, c := range []struct {
		run, variable string
		quick         bool
	}{
		{quick: true},
		{run: "TestX"},
		{variable: "DETCD_LONG=1"},
		{variable: "DETCD_E2E=full"},
		{variable: "DETCD_RUNBOOKS=all"},
		{variable: "DETCD_E2E_SERVER=etcd"},
	} {
		for _, name := range strings.Fields("LONG E2E RUNBOOKS E2E_SERVER") {
			t.Setenv("DETCD_"+name, "")
		}
		if name, value, ok := strings.Cut(c.variable, "="); ok {
			t.Setenv(name, value)
		}
		setFlag(t, "test.run", c.run)
		long := &skipRecorder{TB: t}
		Long(long, RealTime)
		if skipped := long.format != ""; skipped != c.quick || (Size(1, 2) == 1) != c.quick {
			t.Errorf("%+v: skipped %v, size %d", c, skipped, Size(1, 2))
		}
	}
}

func TestTiers_AnOwnFlagAsksForLongTests(t *testing.T) {
	saved := flag.CommandLine
	defer func() { flag.CommandLine = saved }()
	flag.CommandLine = flag.NewFlagSet("", flag.PanicOnError)
	flag.String("test.run", "", "")
	flag.Int("seed", 0, "")
	if err := flag.Set("seed", "5"); err != nil || isQuick() {
		t.Errorf("-seed leaves the run quick; error %v", err)
	}
}

func TestTimeout_FollowsTheDeadline(t *testing.T) {
	for limit, want := range map[string]time.Duration{"30m": 10 * time.Minute, "0": time.Hour} {
		setFlag(t, "test.timeout", limit)
		if got := Timeout(); got != want {
			t.Errorf("-timeout=%s gives %v, want %v", limit, got, want)
		}
	}
}
