// Package processtest builds and starts the real processes of tests, and finds ports for them. They
// end with these tests, also when a test fails or is killed.
//
// Concurrency: all functions may be called by any goroutine.
package processtest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// EndWithUs is for a command that is not started yet, and would run for ever. On Linux the system
// kills its process when that of the test is gone, whatever has ended that. Elsewhere only the test
// itself can end it.
//
// The system looks at the thread that has started the process. So a goroutine that has locked its
// thread must not end before the tests do.
func EndWithUs(c *exec.Cmd) {
	killOnParentExit(c)
}

// Main runs the tests of a package. If they leave processes behind, it names them, ends them, and
// fails. It sees them on Linux; elsewhere `make test` does.
func Main(run func() int) int {
	adoptOrphans()
	code := run()
	if leaked := killChildren(); len(leaked) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: the tests have ended, but these processes that they started had not:\n\t%s\n", strings.Join(leaked, "\n\t"))
		return max(code, 1)
	}
	return code
}
