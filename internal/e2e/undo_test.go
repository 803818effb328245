package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/entrytimes"
)

// A prefix was deleted, and all revisions are compacted. The data directory of the member, which goes on working, still leads back to a time and to a revision before that. A cluster begins with
// what there was.
func TestRecoverToPoint_ToATimeAndARevision(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 1, "--retain-log=1h,1GiB", "--snapshot-count=30")
	m := c.members[0]
	client := newClient(t, m)
	revision := func(r *clientv3.PutResponse, err error) int64 {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return r.Header.Revision
	}
	want := putSome(t, c, "app", 100)
	atTime := m.noted(t)
	atRevision := revision(client.Put(t.Context(), "app/0000", "changed"))
	for range 50 {
		revision(client.Put(t.Context(), "app/0001", "changed again"))
	}
	r, err := client.Delete(t.Context(), "app/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Compact(t.Context(), r.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
	m.noted(t)

	for _, to := range []offline.RecoveryTarget{{Time: atTime}, {Revision: atRevision}} {
		back := startCluster(t, 1) // for its ports and flags
		back.members[0].kill()
		if err := os.RemoveAll(back.members[0].dir); err != nil {
			t.Fatal(err)
		}
		done, err := offlinedir.RecoverToPoint(offlinedir.PointInTimeOptions{From: m.dir, To: to, DataDir: back.members[0].dir})
		if err != nil {
			t.Fatal(err)
		}
		if to.Revision != 0 {
			want["app/0000"] = "changed"
		}
		back.members[0].start()
		back.awaitServing()
		s, err := back.members[0].status()
		if err != nil {
			t.Fatal(err)
		}
		if s.Header.ClusterId != done.Cluster || done.Cluster == done.Before {
			t.Errorf("to %v: the cluster is %x, want %x, and not %x", to, s.Header.ClusterId, done.Cluster, done.Before)
		}
		equalMembers(t, back, want)
		back.members[0].kill()
	}
	if _, err := client.Put(t.Context(), "still", "there"); err != nil {
		t.Errorf("the member whose directory was read: %v", err)
	}
}

// noted waits until the member has noted when it applied the last entry, and returns that time.
func (m *member) noted(t *testing.T) (at time.Time) {
	t.Helper()
	_, notes, err := disk.Peek(m.dir, "")
	if err != nil {
		t.Fatal(err)
	}
	s, err := m.status()
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the time of the last entry is noted", func() error {
		marks, err := entrytimes.Read(notes)
		if err != nil {
			return err
		}
		if len(marks) == 0 || marks[len(marks)-1].Index < s.RaftAppliedIndex {
			return fmt.Errorf("notes %v, and entry %d is applied", marks, s.RaftAppliedIndex)
		}
		at = marks[len(marks)-1].At
		return nil
	})
	return at
}
