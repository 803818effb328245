package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// stopCleanly stops a member as systemd does.
func (m *member) stopCleanly() {
	m.t.Helper()
	m.signal(syscall.SIGTERM)
	m.awaitExit(suite.Timeout())
}

// objectsIn returns the contents of the objects in a bucket's directory, by path.
func objectsIn(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	objects := map[string][]byte{}
	noError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.Contains(strings.TrimPrefix(path, dir), "/.") {
			objects[path], err = os.ReadFile(path)
		}
		return err
	}))
	return objects
}

// A member that lacks --backup-recipient leads an encrypted series. Then it follows the advice.
func TestBucket_HasNoClearTextUnlessAsked(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	identity, err := age.GenerateHybridIdentity()
	noError(t, err)
	dir := t.TempDir()
	b := bucketUser{url: "file://" + dir}
	c := newCluster(t, 1, "--backup-recipient", identity.Recipient().String())
	m := c.members[0]
	b.startWithBackups(c)
	m.stopCleanly()

	i := slices.Index(m.flags, "--backup-recipient")
	m.flags = slices.Delete(m.flags, i, i+2)
	m.start()
	c.awaitServing()
	want := map[string]string{"secret": rand.Text()}
	put(t, newClient(t, m), "secret", want["secret"])
	awaitLine(t, m, "backups fail", "--backup-recipient=off")
	m.stopCleanly()
	for path, content := range objectsIn(t, dir) {
		if !bytes.HasPrefix(content, []byte("age-encryption")) {
			t.Errorf("%s is not encrypted", path)
		}
	}

	m.flags = append(m.flags, "--backup-recipient=off")
	m.start()
	eventually(t, "another full backup is uploaded", func() error {
		if n := strings.Count(m.logText(), "uploaded a full backup"); n < 2 {
			return fmt.Errorf("it has uploaded %d", n)
		}
		return nil
	})
	c.loseAll()
	b.restore(c) // without a key
	m.start()
	c.awaitServing()
	equalMembers(t, c, want)
}

// The bucket is down while the WAL grows far beyond what is kept for followers.
func TestBucket_ALongOutageLeavesNoGap(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	s3 := buckettest.StartFake(t)
	proxy := buckettest.NewProxy(t, s3)
	b := bucketUser{s3.URL, proxy.Env}
	c := newCluster(t, 1)
	b.startWithBackups(c)
	m := c.members[0]
	client := newClient(t, m)

	proxy.SetFaults(func(int, *http.Request) buckettest.Fault { return buckettest.Deny })
	point := put(t, client, "wanted", "1")
	never := clientv3.Compare(clientv3.Version("none"), "=", 1)
	large := clientv3.OpPut("none", string(make([]byte, 1_400_000)))
	for range 360 {
		_, err := client.Txn(t.Context()).If(never).Then(large).Commit()
		noError(t, err)
	}
	put(t, client, "last", "1")
	proxy.SetFaults(nil)
	awaitUploaded(t, m, time.Now())
	c.loseAll()
	b.restore(c, "--to-revision", fmt.Sprint(point))
	m.start()
	c.awaitServing()
	equalMembers(t, c, map[string]string{"wanted": "1"})
}

// seriesOf waits for a series other than the given one, and returns it.
func seriesOf(t *testing.T, m *member, not string) (series string) {
	t.Helper()
	eventually(t, m.name+" logs its series", func() error {
		all := regexp.MustCompile(`"series":\s?"(\w+)"`).FindAllStringSubmatch(m.logText(), -1)
		if len(all) == 0 || all[len(all)-1][1] == not {
			return fmt.Errorf("it has logged %v", all)
		}
		series = all[len(all)-1][1]
		return nil
	})
	return series
}

// awaitAllUploaded is awaitUploaded for a member that may not know its backlog yet.
func awaitAllUploaded(t *testing.T, m *member) {
	t.Helper()
	awaitUploads(t, m.name+" has no backlog", func() bool {
		text, _ := fetch("http://" + m.client + "/metrics")
		return strings.Contains(text, "\ndetcd_backup_series_info") &&
			strings.Contains(text, "\n"+unshippedAge+" 0\n")
	})
}

// A test copy deletes a key. Then the original is lost, and restored.
func TestBucket_ACloneLeavesTheOriginalsSeriesAlone(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	for _, how := range []string{"quiet", "slow", "stopped"} {
		t.Run(how, func(t *testing.T) {
			s3 := buckettest.StartFake(t)
			far := buckettest.NewProxy(t, s3)
			b := bucketUser{s3.URL, s3.Env}
			c, clones := newCluster(t, 1), newCluster(t, 1, "--backup-to", s3.URL)
			m, clone := c.members[0], clones.members[0]
			b.startWithBackups(c)
			want := map[string]string{"first": "1"}
			put(t, newClient(t, m), "first", "1")
			series := seriesOf(t, m, "")
			awaitAllUploaded(t, m)

			if how == "stopped" { // the original will stop cleanly, with the state of the copy
				noError(t, os.CopyFS(clone.dir, os.DirFS(m.dir)))
			} else { // a crash and a restart in place keep the series
				m.kill()
				noError(t, os.CopyFS(clone.dir, os.DirFS(m.dir)))
				m.start()
				c.awaitServing()
			}
			if how == "slow" { // the original has written since, and the clone cannot list
				want["later"] = "1"
				put(t, newClient(t, m), "later", "1")
			}
			awaitAllUploaded(t, m)
			far.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
				if r.Method != http.MethodGet && strings.Contains(r.URL.Path, series+"/") {
					t.Errorf("the clone sends %s %s", r.Method, r.URL.Path)
				}
				if how == "slow" && r.URL.Query().Has("list-type") {
					return buckettest.Hang
				}
				return buckettest.None
			})
			clone.command = bucketUser{s3.URL, far.Env}.command
			clone.flags = append(clone.flags, "--name", m.name, "--initial-cluster",
				initialCluster(c.members), "--initial-advertise-peer-urls", m.peerURL())
			clone.start()
			clones.awaitServing()
			_, err := newClient(t, clone).Delete(t.Context(), "first")
			noError(t, err)
			awaitAllUploaded(t, clone)
			clone.kill()
			if how == "stopped" {
				m.stopCleanly()
			}
			c.loseAll()

			out, err := b.command(ownUtl(t), b.restoring(c, m)...).CombinedOutput()
			for _, part := range []string{"--series " + series, "last written by",
				"--series " + seriesOf(t, clone, series)} {
				if err == nil || !strings.Contains(string(out), part) {
					t.Fatalf("a restore does not offer %q: error %v\n%s", part, err, out)
				}
			}
			b.restore(c, "--series", series)
			m.start()
			c.awaitServing()
			equalMembers(t, c, want)
		})
	}
}

// A member moves to another volume after a clean stop. A restore needs no choice, and reaches the
// points before the move too.
func TestBucket_ARestoreFollowsACleanRestart(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	b := bucketUser{url: "file://" + t.TempDir()}
	c := newCluster(t, 1)
	m := c.members[0]
	b.startWithBackups(c)
	first := seriesOf(t, m, "")
	point := put(t, newClient(t, m), "before", "1")
	m.stopCleanly()
	noError(t, os.Rename(m.dir, m.dir+".old"))
	noError(t, os.CopyFS(m.dir, os.DirFS(m.dir+".old")))
	m.start()
	c.awaitServing()
	seriesOf(t, m, first)
	put(t, newClient(t, m), "after", "1")
	awaitAllUploaded(t, m)
	if metric(t, m, `detcd_backup_lineage_info{lineage="`+first+`"}`) != 1 {
		t.Error("the lineage has changed, which fires an alert")
	}
	m.flags = append(m.flags, "--backup-to=off") // the restored clusters add no series
	for flags, want := range map[string]map[string]string{
		"":                                  {"before": "1", "after": "1"},
		fmt.Sprint("--to-revision=", point): {"before": "1"},
	} {
		c.loseAll()
		b.restore(c, strings.Fields(flags)...)
		m.start()
		c.awaitServing()
		equalMembers(t, c, want)
	}
}
