package runbook_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
)

// A member without a leader still serves snapshots, of a state that may be arbitrarily old.
func TestScheduledSnapshot_NeedsALeader(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	page, err := os.ReadFile("../../../docs/backup-restore.md")
	jobs := regexp.MustCompile(`detcdctl .* /var/backups/.*\.db`).FindAllString(
		strings.NewReplacer("$$", "$", "%%", "%", `\%`, "%").Replace(string(page)), -1)
	if len(jobs) != 2 || jobs[0] != jobs[1] {
		t.Fatalf("systemd and cron run %q, error %v", jobs, err)
	}
	job := "(export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379; " + jobs[0] + ")"
	runbook.Run(t, func(s *runbook.Site) {
		c, m := bootstrapDetcd(s)
		m[0].Sh("mkdir -p /var/backups; " + job + "; rm /var/backups/detcd-?.db")
		c[1:].Kill()
		if out, err := m[0].Try(job); err == nil {
			s.T.Errorf("the job succeeds without a leader: %s", out)
		}
		c[1:].Start()
	})
}
