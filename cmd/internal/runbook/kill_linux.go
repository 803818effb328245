package runbook

import (
	"os"
	"time"
)

// KillOnceExists runs the step, and kills it as soon as it has created a path.
func (s *Step) KillOnceExists(path string, m *Machine) {
	m.site.T.Helper()
	// The shell waits at the end, as the commands may finish before the signal arrives.
	job := m.start(s.script(m, s.commands) + "\nread -r")
	job.step = s
	for deadline := time.Now().Add(waitTimeout); job.process.Runs(); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(m.Path(path)); err == nil {
			break
		} else if time.Now().After(deadline) {
			m.site.T.Fatalf("%v: %v\n%s", s, err, job.Output())
		}
	}
	job.Kill()
}
