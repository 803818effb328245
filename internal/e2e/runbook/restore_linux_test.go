package runbook_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

var spanEnd = regexp.MustCompile(`(?s).*Series (\w+):.* to +revision (\d+) \(entry `)

// lastUpload parses the last history in the output of `backup list`.
func lastUpload(listing string) (history string, revision int64) {
	found := spanEnd.FindStringSubmatch(listing)
	if found == nil {
		return "", 0
	}
	revision, _ = strconv.ParseInt(found[2], 10, 64) // digits
	return found[1], revision
}

// startBucket serves the bucket of the docs to the first three machines.
func startBucket(s *runbook.Site) *buckettest.Proxy {
	return useBucket(s, buckettest.Start(s.T))
}

func useBucket(s *runbook.Site, s3 *buckettest.Server) *buckettest.Proxy {
	proxy := buckettest.NewProxy(s.T, s3)
	for _, machine := range s.Machines(1, 2, 3) {
		for _, variable := range proxy.Env {
			name, value, _ := strings.Cut(variable, "=")
			if value != "" { // machines inherit none, and the AWS CLI rejects an empty profile
				machine.Setenv(name, value)
			}
		}
	}
	return proxy
}

func enableBackups(s *runbook.Site, m []*runbook.Machine) {
	r := s.Open("backup-restore.md#enable-continuous-backup")
	r.Step(1).On(m...)
	for _, machine := range m {
		r.Step(2).On(machine)
	}
	r.Step(3).Until(m[0])
}

// awaitUpload waits until some new writes are in the bucket, and returns their revision.
func awaitUpload(s *runbook.Site) int64 {
	s.Writer.Await(20)
	written := s.Writer.Revision()
	s.Eventually("the writes are uploaded", func() error {
		listing := s.Machine(1).Sh("sleep 1; detcdutl backup list s3://backups/prod")
		if _, revision := lastUpload(listing); revision < written {
			return fmt.Errorf("revision %d is not in:\n%s", written, listing)
		}
		return nil
	})
	return written
}

func verifyBackups(s *runbook.Site, m *runbook.Machine) {
	r := s.Open("backup-restore.md#verify-backups")
	r.Step(1).On(m)
	r.Step(2).On(m)
}

func TestRestoreFromBucket(t *testing.T) {
	suite.Long(t, suite.RealTime)
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		proxy := startBucket(s)
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod")
		uploaded := awaitUpload(s)
		verifyBackups(s, m[0])
		c.Kill()
		for _, lost := range m[1:] { // the first machine keeps its old data
			lost.Sh("mv /var/lib/detcd /tmp/lost")
		}
		if !interrupted {
			proxy = nil
		}
		restoreFromBucket(s, m, uploaded, proxy)
	})
}

// A mistake is undone in a running cluster with encrypted backups. Only m3 names a readable key.
func TestRestoreFromBucket_APointInTime(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		key, err := age.GenerateHybridIdentity()
		if err != nil {
			t.Fatal(err)
		}
		startBucket(s)
		_, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod",
			"ETCD_BACKUP_RECIPIENT="+key.Recipient().String())
		m[2].Sh("echo " + key.String() + " > /etc/detcd/key.txt")
		s.Writer.Pause()
		time.Sleep(2 * time.Second) // separates the point from the writes on both sides
		point := time.Now().UTC().Format(time.RFC3339Nano)
		time.Sleep(2 * time.Second)
		m[0].Sh("detcdctl del --prefix app/")

		r := beginRecovery(s)
		for _, machine := range m {
			r.set("from=s3://backups/prod to-time="+point+" identity="+
				machine.Path("/etc/detcd/key.txt"), machine)
		}
		r.finish(m)
	})
}

// restoreFromBucket follows the runbook. With a proxy, it stalls and kills the first download.
func restoreFromBucket(
	s *runbook.Site, m []*runbook.Machine, uploaded int64, proxy *buckettest.Proxy,
) {
	s.Writer.Pause()
	first := m[0].Service("detcd")
	logged := regexp.MustCompile(`this cluster's backup series".*"series":"(\w+)"`).
		FindAllStringSubmatch(first.Log(), -1)
	series := logged[len(logged)-1][1] // the latest line
	const list = "detcdutl backup list s3://backups/prod"
	_, revision := lastUpload(m[0].Sh(list + " --series " + series))
	s.Writer.MayLoseAfter(max(revision, uploaded))
	seen := s.Writer.Revision()

	r := beginRecovery(s)
	keys := "from=s3://backups/prod"
	if strings.Count(m[0].Sh(list), "Series ") > 1 {
		r.set(keys, m...)
		awaitLogged(s, first, "series="+series)
		keys += " series=" + series
	}
	if proxy != nil {
		proxy.SetFaults(func(_ int, request *http.Request) buckettest.Fault {
			if strings.Contains(request.URL.Path, "/log/") {
				return buckettest.SlowDown
			}
			return buckettest.None
		})
		r.set(keys, m...)
		awaitLogged(s, first, "Retrying: ")
		r.interrupt(m[0])
		proxy.SetFaults(nil)
	}
	r.set(keys, m...)
	r.finish(m)
	wantReload(s, m[1].Service("detcd"), seen)
}

// wantReload checks that a watcher that saw lost writes reloads, and does not resume in another
// history. The write ends a watch that would.
func wantReload(s *runbook.Site, v *runbook.Service, seen int64) {
	client := v.Client()
	defer client.Close()
	if now := catchUp(s, v); now <= seen {
		s.T.Fatalf("clients have seen revision %d, and the new cluster is at %d", seen, now)
	}
	watch := client.Watch(s.T.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(seen+1))
	v.Machine.Sh("detcdctl put watched 1 && detcdctl del watched")
	if resumed := <-watch; !errors.Is(resumed.Err(), rpctypes.ErrCompacted) {
		s.T.Errorf("a watch resumed with %d events, error %v", len(resumed.Events), resumed.Err())
	}
}

// A copy of the disk is started with the original's settings, and writes to its bucket.
func TestRestoreFromBucket_AfterAClone(t *testing.T) {
	runbook.Long(t)
	for _, load := range []string{"quiet", "busy"} {
		t.Run(load, func(t *testing.T) {
			t.Parallel()
			runbook.Run(t, func(s *runbook.Site) { restoreAfterAClone(s, load == "busy") })
		})
	}
}

func restoreAfterAClone(s *runbook.Site, busy bool) {
	startBucket(s)
	m := s.Machines(1, 2, 3)
	original := s.Configure("detcd", 2379, m[0])
	clone := s.Configure("detcd", 2379, m[1])
	slices.Concat(original, clone).Set("ETCD_BACKUP_TO=s3://backups/prod")
	s.Bootstrap(original)
	awaitUpload(s)
	s.Writer.Pause()
	original.Stop()
	if err := os.CopyFS(m[1].Path("/var/lib/detcd"), os.DirFS(m[0].Path("/var/lib/detcd"))); err != nil {
		s.T.Fatal(err)
	}
	original.Start()
	list := func() string { return m[0].Sh("sleep 1; detcdutl backup list s3://backups/prod") }
	if busy {
		s.Writer.Resume()
		awaitUpload(s)
	} else {
		time.Sleep(5 * time.Second) // lets the original list the bucket before the clone writes
	}
	clone.Start()
	m[1].Sh("for i in 1 2 3; do ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 detcdctl put " +
		runbook.OldKey + " x; done")
	left := func() bool { return strings.Contains(list(), "  origin   continues series ") }
	if !processtest.Poll(suite.Timeout(), time.Second, left) {
		s.T.Fatalf("neither has left the series:\n%s", list())
	}
	clone.Kill()
	s.Writer.Resume()
	s.Writer.Await(20)
	s.Writer.Pause()
	original.Stop() // which uploads all writes
	s.T.Log(list())
	s.Use(s.Configure("detcd", 2379, m...))
	restoreFromBucket(s, m, s.Writer.Revision(), nil)
}

// checkData follows that runbook.
func checkData(s *runbook.Site) {
	r := s.Open("backup-restore.md#check-the-data")
	r.Fill("REVISION", fmt.Sprint(catchUp(s, s.Machine(1).Service("detcd"))))
	r.Step(1).Until(s.Machine(2))
}

func TestRestoreFromSnapshotFile(t *testing.T) {
	runbook.Long(t)
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		_, m := bootstrapDetcd(s)
		restoreFromFile(s, m, interrupted)
	})
}

// saveSnapshot follows that runbook, awaits later writes, and returns a revision that the file has.
func saveSnapshot(s *runbook.Site, m *runbook.Machine) int64 {
	s.Writer.Await(20)
	saved := catchUp(s, m.Service("detcd"))
	s.Open("backup-restore.md#save-a-snapshot-file").Step(1).On(m)
	m.Sh("detcdctl put " + runbook.OldKey + " x")
	s.Writer.Await(20)
	return saved
}

func restoreFromFile(s *runbook.Site, m []*runbook.Machine, interrupted bool) {
	saved := saveSnapshot(s, m[0])
	m[0].Sh("mv backup.db /mnt/backup.db")
	s.Writer.Pause()
	s.Writer.MayLoseAfter(saved)
	seen := s.Writer.Revision()

	r := beginRecovery(s)
	keys := "from=" + m[0].Path("/mnt/backup.db")
	r.set(keys, m[0])
	r.awaitTop(m[0], "a quorum still runs, on m2 and m3")
	if interrupted {
		r.interrupt(m[1])
	}
	r.set(keys, m[1:]...)
	r.finish(m)
	wantReload(s, m[1].Service("detcd"), seen)
}
