package runbook

import (
	"os"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// KillOnceExists runs the step, and kills it as soon as it has created a path.
func (s *Step) KillOnceExists(path string, m *Machine) {
	m.site.T.Helper()
	// The shell waits at the end, as the commands may finish before the signal arrives.
	job := m.start(s.script(m, s.commands) + "\nread -r")
	job.step = s
	created := func() bool {
		_, err := os.Stat(m.Path(path))
		return err == nil || !job.process.IsRunning()
	}
	if !processtest.Poll(waitTimeout, time.Millisecond, created) {
		m.site.T.Fatalf("%v did not create %s:\n%s", s, path, job.Output())
	}
	job.Kill()
}
