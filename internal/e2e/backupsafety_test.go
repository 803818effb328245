package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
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
	identity, err := age.GenerateX25519Identity()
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
