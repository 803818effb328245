package capacity

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestSoftLimit(t *testing.T) {
	const mb, none = 1 << 20, unbounded
	for name, c := range map[string]struct{ hint, inUse, ceiling, want int64 }{
		"nothing is set":             {none, 400 * mb, none, none},
		"only a container limit":     {none, 400 * mb, 900 * mb, 900 * mb},
		"the data fits the hint":     {800 * mb, 400 * mb, 900 * mb, 800 * mb},
		"the data exceeds the hint":  {65 * mb, 400 * mb, none, 500 * mb},
		"small data nears the hint":  {65 * mb, 60 * mb, none, 108 * mb},
		"the data nears the limit":   {800 * mb, 800 * mb, 900 * mb, 900 * mb},
		"the hint exceeds the limit": {2000 * mb, 400 * mb, 900 * mb, 900 * mb},
	} {
		if got := softLimit(c.hint, c.inUse, 0, c.ceiling); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// The runtime reads GOMEMLIMIT at its start, so the test runs in a process of its own.
func TestGOMEMLIMIT_OnlySteersTheCollector(t *testing.T) {
	const hint, variable = 64 << 20, "64MiB"
	if os.Getenv("GOMEMLIMIT") != variable {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$",
			"-test.timeout="+suite.Timeout().String())
		cmd.Env = append(os.Environ(), "GOMEMLIMIT="+variable)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	CgroupRoot = t.TempDir()
	core, logs := observer.New(zap.InfoLevel)
	m := NewMemory(0, 0, zap.New(core))
	if m.Limit().Bytes != unbounded || !m.Fits(10*hint) || m.Budget() != installedOnce()/4 {
		t.Errorf("the limit is %v, and the budget %d", m.Limit(), m.Budget())
	}
	if lines := logs.All(); len(lines) != 1 || !strings.Contains(lines[0].Message, "--memory-limit") {
		t.Errorf("the log has %v", lines)
	}
	data := make([]*[1024]byte, 2*hint/1024)
	for i := range data {
		data[i] = new([1024]byte)
	}
	for i := range data { // every span keeps an object, so the heap stays as large
		data[i] = data[i-i%4]
	}
	for range 3 { // until the limit has followed a completed sweep
		runtime.GC()
		processCollector().setLimit(unbounded)
	}
	if got := debug.SetMemoryLimit(-1); got < 2*hint+minHeadroomBytes {
		t.Errorf("the soft limit is %d, with a heap of %d", got, 2*hint)
	}
	runtime.KeepAlive(data)
	for debug.SetMemoryLimit(-1) != hint { // collections alone move it
		runtime.GC()
	}

	NewMemory(hint, 0, zap.NewNop())
	NewMemory(0, 0, zap.NewNop())
	if got := debug.SetMemoryLimit(1 << 40); got != hint/100*softLimitPercent {
		t.Errorf("a member without a limit has changed another's to %d", got)
	}
	NewMemory(hint, 0, zap.NewNop())
	if got := debug.SetMemoryLimit(-1); got != 1<<40 {
		t.Errorf("a member has changed the program's own limit to %d", got)
	}
}
