// Package processtest is the harness for tests with real processes. It builds this version, the
// previous release or stock etcd ([Version]), reserves ports ([Reserve]), runs servers and scans
// their logs ([Member]), injects faults ([Proxy], [Member.SlowDisk]) and waits ([Poll]). The
// processes stop with the tests, even if a test fails or is killed.
//
// It imports no part of the product, so any test can use it. Package acktest checks acknowledged
// writes, and netio/tls/tlstest creates certificates.
//
// Concurrency: all functions are safe for concurrent use.
package processtest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// KillOnParentExit makes Linux kill a command's process when the test process exits for any reason.
// Call it before starting the command. On other systems the test must kill it.
//
// Linux tracks the thread that started the process. So a goroutine that has locked its thread must
// not exit before the tests do.
func KillOnParentExit(c *exec.Cmd) {
	killOnParentExit(c)
}

// Main runs a package's tests. If they leak processes, it lists and kills those, and fails. This
// works on Linux; elsewhere `make test` finds leaks. It also removes what Version.Build built.
func Main(run func() int) int {
	dir, err := os.MkdirTemp("", "detcd-bin")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binaryDir = dir
	adoptOrphans()
	code := run()
	if leaked := killChildren(); len(leaked) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: the tests left these processes running:\n\t%s\n", strings.Join(leaked, "\n\t"))
		return max(code, 1)
	}
	return code
}
