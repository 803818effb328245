package e2e

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// A store that is larger than memory is backed up, verified and restored. The restored member
// begins a new history, so it uploads the whole store at once: as a base, and in etcd's format. The
// long form has 1 GB of values, and no process may take more than its limit of 256 MB.
func TestBucket_TakesAStoreLargerThanMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	values, limit, most := manyValues, int64(littleMemory), int64(peakMost)
	if full {
		values, limit, most = 1000, 256e6, 256e6
	}
	s3 := buckettest.Start(t)
	buckettest.Setenv(t, s3.Env...)
	b, utl := bucketUser{url: s3.URL}, ownUtl(t)
	c := newCluster(t, 1, fmt.Sprint("--memory-limit=", limit))
	b.startWithBackups(c)
	m := c.members[0]
	// end returns the hash of all that the member has, after a look at its memory.
	end := func(what string) (revision int64, hash uint32) {
		got := must[*clientv3.HashKVResponse](t)(newClient(t, m).HashKV(t.Context(), m.client, 0))
		peak := peakOf(m.process.Process().Pid)
		if t.Logf("%s: %d MB", what, peak/1e6); peak == 0 || peak > most {
			t.Errorf("%s has taken %d MB", what, peak/1e6)
		}
		c.loseAll()
		return got.HashRevision, got.Hash
	}
	value := make([]byte, valueBytes)
	for i, client := 0, newClient(t, m); i < values; i++ {
		_, _ = rand.Read(value) // never fails
		put(t, client, fmt.Sprint("k/", i), string(value))
	}
	awaitUploaded(t, m, time.Now())
	revision, hash := end("the member that is written to")

	runsWithin(t, limit, most, utl, "backup", "verify", b.url)
	runsWithin(t, limit, most, utl, append(b.restoring(c, m), "--keep-revisions")...)
	files := func() int { return strings.Count(runs(t, utl, "backup", "list", b.url), "/etcd/") }
	before := files()
	m.start()
	c.awaitServing()
	awaitUploads(t, "the restored store is in the bucket in both formats", func() bool {
		return files() > before
	})
	if r, h := end("the restored member"); r != revision || h != hash {
		t.Errorf("it has the hash %d at revision %d, and had %d at %d", h, r, hash, revision)
	}
}
