// Package lint tests the rules that no compiler checks: which package may import which, what the
// deterministic ones must do without, and that the pages are consistent. Each failure says what to
// write instead. ARCHITECTURE.md says why.
package lint

import (
	"log"
	"os"
	"testing"
)

// All paths in these tests are relative to the module's root. The test cache does not see this
// change of directory, so each way to read a file calls suite.DependOnSources.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
