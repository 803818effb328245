package runbook_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/internal/runbook"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

var spanEnd = regexp.MustCompile(`(?s)History (\w+):.* to +revision (\d+) \(entry (\d+),`)

// lastUpload parses the output of `backup list`.
func lastUpload(listing string) (history, entry string, revision int64) {
	found := spanEnd.FindStringSubmatch(listing)
	if found == nil {
		return "", "", 0
	}
	revision, _ = strconv.ParseInt(found[2], 10, 64) // digits
	return found[1], found[3], revision
}

func TestRestoreFromBucket(t *testing.T) {
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		s3 := buckettest.Start(s.T) // its URL is the one in the docs
		proxy := buckettest.NewProxy(s.T, s3)
		for _, machine := range s.Machines(1, 2, 3) {
			for _, variable := range proxy.Env {
				name, value, _ := strings.Cut(variable, "=")
				machine.Setenv(name, value)
			}
		}
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO="+s3.URL)
		s.Writer.Await(20)
		written := s.Writer.Revision()
		s.Eventually("the writes are uploaded", func() error {
			listing := m[0].Sh("detcdutl backup list " + s3.URL)
			if _, _, revision := lastUpload(listing); revision < written {
				return fmt.Errorf("revision %d is not in:\n%s", written, listing)
			}
			return nil
		})
		s.Open("backup-restore.md#verify-backups").Step(1).On(m[0])
		c.Kill()
		s.Writer.Pause()
		for _, lost := range m[1:] { // the first machine keeps its old data
			lost.Sh("mv /var/lib/detcd /tmp/lost")
		}

		r := s.Open("backup-restore.md#restore-from-a-bucket")
		r.Step(1).On(m...)
		history, entry, revision := lastUpload(r.Step(2).On(m[0]))
		s.Writer.MayLoseAfter(max(revision, written))
		r.Fill("ID", history, "ENTRY", entry)
		if interrupted {
			proxy.SetFaults(func(_ int, request *http.Request) buckettest.Fault {
				if strings.Contains(request.URL.Path, "/log/") {
					return buckettest.SlowDown
				}
				return buckettest.None
			})
			job := r.Step(3).Start(m[0])
			job.Await("Retrying: ")
			job.Kill()
			proxy.SetFaults(nil)
		}
		r.Step(3).On(m...)
		r.Step(4).On(m...)
	})
}

func TestRestoreFromSnapshotFile(t *testing.T) {
	runbook.Long(t)
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		s.Writer.Await(20)
		saved := s.Writer.Revision()
		// A linearizable read makes sure that the member has applied these writes.
		if _, err := c[0].Client().Get(s.T.Context(), "any"); err != nil {
			s.T.Fatal(err)
		}
		s.Open("backup-restore.md#save-a-snapshot-file").Step(1).On(m[0])
		s.Writer.Await(20)

		r := s.Open("backup-restore.md#restore-from-a-snapshot-file")
		r.Step(1).Do(func() { m[0].Copy("/root/backup.db", m[1:]...) })
		r.Step(2).On(m...)
		s.Writer.Pause()
		s.Writer.MayLoseAfter(saved)
		if interrupted {
			r.Step(3).InterruptAfter(1, m[0])
			r.Step(3).InterruptAfter(2, m[1])
		}
		r.Step(3).On(m...)
		r.Step(4).On(m...)
	})
}
