package timerslack

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestAllow_ReachesAllThreadsUnlessASlackWasChosen(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	program := filepath.Join(t.TempDir(), "threads")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", program, "./testdata/threads")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	runtime.LockOSThread() // the program inherits this thread's slack; it ends with the test
	for given, want := range map[uintptr]uintptr{defaultSlack: timerSlack, 1000: 1000} {
		_, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, given, 0)
		if errno != 0 {
			t.Skipf("this system has no timer slack: %v", errno)
		}
		out, err := exec.CommandContext(t.Context(), program).Output()
		if err != nil || string(out) != strings.Repeat(fmt.Sprintln(want), 4) {
			t.Errorf("started with %d ns, the threads have %q, want %d: %v", given, out, want, err)
		}
	}
}
