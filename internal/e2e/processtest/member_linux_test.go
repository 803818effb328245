package processtest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A bug is reported once, for the process that logged it, although all processes share the log.
func TestMember_ScansTheOutputOfEachProcess(t *testing.T) {
	var reports []error
	m := NewMember(t, "m", filepath.Join(t.TempDir(), "log"))
	m.Fail = func(err error) { reports = append(reports, err) }
	run := func(output string, mayPanic bool) {
		m.MayPanic = mayPanic
		if err := m.Start(exec.Command("echo", output)); err != nil {
			t.Fatal(err)
		}
		<-m.Process().Exited
	}
	for _, marker := range bugMarkers {
		reports = nil
		run(marker+" expected", true)
		run(marker+" planted", false)
		run("healthy", false)
		Kill(m)
		if len(reports) != 1 || !strings.Contains(reports[0].Error(), marker+" planted") {
			t.Errorf("%q is reported as %v", marker, reports)
		}
	}
}
