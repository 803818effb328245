package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

const unshippedAge = "detcd_backup_unshipped_age_seconds"

// bucketUser runs programs with the address and the credentials of a test's bucket. The test's own
// environment is shared with parallel tests.
type bucketUser struct {
	url string
	env []string
}

func (b bucketUser) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), b.env...)
	return cmd
}

// startWithBackups starts the members of a cluster, with the bucket for their backups. It waits for
// the first base, as a server of S3 that has just started may be slow for a while.
func (b bucketUser) startWithBackups(c *cluster) {
	c.t.Helper()
	for _, m := range c.members {
		m.flags, m.command = append(m.flags, "--backup-to", b.url), b.command
		m.start()
	}
	c.awaitServing()
	eventually(c.t, "a base is uploaded", func() error {
		return c.leader().says("uploaded a full backup")
	})
}

// restoring has the arguments of detcdutl that make the directory of a member.
func (b bucketUser) restoring(c *cluster, m *member) []string {
	return append([]string{"restore", "--from", b.url, "--initial-cluster-token", "restored"},
		c.identity(m)...)
}

// restore makes the directories of all members as docs/offline.md tells it: the first gets the
// newest state, and says how the others get the same.
func (b bucketUser) restore(c *cluster, flags ...string) {
	c.t.Helper()
	var same string
	for _, m := range c.members {
		args := slices.Concat(b.restoring(c, m), flags, strings.Fields(same))
		out, err := b.command(ownUtl(c.t), args...).CombinedOutput()
		var told bool
		if _, same, told = strings.Cut(string(out), "the same state with: "); err != nil || !told {
			c.t.Fatalf("%v: error %v\n%s", args, err, out)
		}
	}
}

// loseAll kills all members, and only then deletes their disks.
func (c *cluster) loseAll() {
	c.t.Helper()
	c.kill()
	for _, m := range c.members {
		if err := os.RemoveAll(m.dir); err != nil {
			c.t.Fatal(err)
		}
	}
}

// awaitUploaded waits until a member says that the bucket has what it has applied before a moment.
func awaitUploaded(t *testing.T, m *member, moment time.Time) {
	t.Helper()
	awaitUploads(t, m.name+" says that the writes are in the bucket", func() bool {
		since := time.Since(moment).Seconds()
		return metric(t, m, unshippedAge) < since
	})
}

// awaitUploads waits longer than eventually, as gigabytes may be on their way, and asks less.
func awaitUploads(t *testing.T, what string, done func() bool) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), 250*time.Millisecond, done) {
		t.Fatalf("%s: timed out", what)
	}
}

// While the bucket is dead, writes go on and the metric grows. Then the bucket catches up.
func TestBucket_DiesAndCatchesUp(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	s3 := buckettest.StartFake(t)
	relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3.Address})
	var dead atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dead.Load() {
			panic(http.ErrAbortHandler) // hangs up
		}
		relay.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	b := bucketUser{s3.URL, buckettest.Env(t, front.Listener.Addr().String())}
	c := newCluster(t, 1)
	b.startWithBackups(c)
	m := c.members[0]

	dead.Store(true)
	load := startStorm(t, c, 2)
	awaitLine(t, m, "backups fail", "upload the log")
	before := metric(t, m, unshippedAge)
	load.awaitAcks(100)
	if after := metric(t, m, unshippedAge); before == 0 || after <= before {
		t.Errorf("the age of what is not uploaded has gone from %v s to %v s", before, after)
	}
	load.stop()
	toolSays(t, endpoints(c.members), "top --cluster", "Backups are failing", "upload the log")

	dead.Store(false)
	awaitUploaded(t, m, time.Now())
	awaitLine(t, m, "the backup bucket is accessible again")
	c.loseAll()
	b.restore(c)
	m.start()
	c.awaitServing()
	load.check(c)
}
