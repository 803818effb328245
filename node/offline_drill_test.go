package node_test

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// newDrill returns a drill that waits for so many seconds at most.
func newDrill(c *node.Cluster, seconds int) *offline.Drill {
	return &offline.Drill{
		Bucket: c.Bucket(),
		Sample: func() (*inspectpb.BackupState, error) {
			return node.BackupStateOf(c.Leader().View()), nil
		},
		Wait: func() bool {
			if seconds == 0 {
				return false
			}
			seconds--
			c.Run(time.Second)
			return true
		},
	}
}

// wantDrill expects an error that contains failure, or none if that is empty.
func wantDrill(t *testing.T, d *offline.Drill, failure string) {
	t.Helper()
	before, _ := d.Sample()
	_, point, err := d.Run(offline.Resources{})
	switch {
	case (err == nil) != (failure == ""), err != nil && !strings.Contains(err.Error(), failure):
		t.Fatalf("error %v, want %q", err, failure)
	case err == nil && point.Revision < before.GetRevision():
		t.Fatalf("restored %v, but the cluster had %v", point, before)
	}
}

type listCounter struct {
	port.Bucket
	lists int
}

func (b *listCounter) List(prefix, after string, visit func(string, int64) bool) error {
	if strings.Contains(prefix, "/log/") {
		b.lists++
	}
	return b.Bucket.List(prefix, after, visit)
}

func TestDrill_PassesOnAHealthyCluster(t *testing.T) {
	for name, disturb := range map[string]func(c *node.Cluster, step int){
		"idle":   func(*node.Cluster, int) {},
		"writes": func(c *node.Cluster, _ int) { c.Leader().Overwrites(1) },
		"compactions": func(c *node.Cluster, _ int) {
			l := c.Leader()
			l.Overwrites(1)
			l.Apply(&pb.InternalRaftRequest{
				Compaction: &pb.CompactionRequest{Revision: l.View().Revision()}})
		},
		"full backups": func(c *node.Cluster, _ int) {
			c.Leader().Overwrites(1)
			c.Leader().OwesBase()
		},
		"leader changes": func(c *node.Cluster, step int) {
			l := c.Leader()
			l.Overwrites(step % 2)
			if step%4 == 0 {
				l.Kill()
				c.Leader().Overwrites(1)
				l.Open()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := node.NewBackupCluster(t, 3)
			step := 0
			for range 5 {
				d := newDrill(c, 60)
				bucket := &listCounter{Bucket: d.Bucket}
				d.Bucket = bucket
				sample := d.Sample
				d.Sample = func() (*inspectpb.BackupState, error) {
					step++
					disturb(c, step)
					return sample()
				}
				wantDrill(t, d, "")
				if bucket.lists > 2 {
					t.Errorf("the log was listed %d times", bucket.lists)
				}
			}
		})
	}
}

func TestDrill_IgnoresEntriesThatAreNeverUploaded(t *testing.T) {
	c, l := node.NewBackupCluster(t, 3)
	l.Kill()
	c.Run(time.Minute)
	if applied, _ := c.Leader().View().Applied(); applied <= lastHistory(t, c).Catalog.End().Index {
		t.Fatal("all entries are uploaded")
	}
	wantDrill(t, newDrill(c, 0), "")
}

func TestDrill_FailsWithoutALogSegment(t *testing.T) {
	for _, fromEnd := range []int{1, 2} {
		c, l := node.NewBackupCluster(t, 1)
		for range 2 {
			l.PutK("v")
			l.Ships()
		}
		logs := lastHistory(t, c).Catalog.Logs
		if err := c.Bucket().Remove(logs[len(logs)-fromEnd].Name()); err != nil {
			t.Fatal(err)
		}
		wantDrill(t, newDrill(c, 0), "objects are missing")
		l.Kill() // as the error advises
		l.Open()
		wantDrill(t, newDrill(c, 60), "")
	}
}

func TestDrill_FailsOnABadObjectThatItCanAvoid(t *testing.T) {
	c, _ := node.NewBackupCluster(t, 1)
	d := newDrill(c, 0)
	d.Open = func(catalog *archive.Catalog) (*offline.BucketReader, func()) {
		bad := catalog.FullBackups[0]
		bad.UnixMs++
		catalog.Add(bad)
		d.Bucket.(*world.Bucket).Set(bad.Name(), []byte("garbage"))
		return &offline.BucketReader{Bucket: d.Bucket, Catalog: catalog}, func() {}
	}
	wantDrill(t, d, "work around")
}

func TestDrill_StartsOver(t *testing.T) {
	t.Run("after pruning", func(t *testing.T) {
		c, l := node.NewBackupCluster(t, 1)
		first := lastHistory(t, c).Catalog.FullBackups[0]
		d := newDrill(c, 0)
		d.Open = func(catalog *archive.Catalog) (*offline.BucketReader, func()) {
			l.PutK("v")
			l.OwesBase()
			c.Run(time.Minute)
			_ = d.Bucket.Remove(first.Name()) // it is gone at the second attempt
			return &offline.BucketReader{Bucket: d.Bucket, Catalog: catalog}, func() {}
		}
		wantDrill(t, d, "")
	})
	t.Run("after a gap", func(t *testing.T) {
		c, l := node.NewBackupCluster(t, 1)
		l.PutK("v")
		d := newDrill(c, 60)
		wait := d.Wait
		d.Wait = func() bool {
			d.Wait = wait
			c.SetAway(true)
			for range node.OutageRounds {
				l.Overwrites(10)
				l.Apply(&pb.InternalRaftRequest{
					Compaction: &pb.CompactionRequest{Revision: l.View().Revision()}})
			}
			c.SetAway(false)
			return true
		}
		wantDrill(t, d, "")
		if spans := lastHistory(t, c).Catalog.Intervals(); len(spans) != 2 {
			t.Errorf("there is no gap: %v", spans)
		}
	})
	t.Run("but not forever", func(t *testing.T) {
		c, _ := node.NewBackupCluster(t, 1)
		d := newDrill(c, 0)
		series := ""
		d.Sample = func() (*inspectpb.BackupState, error) {
			series += "a"
			return &inspectpb.BackupState{Series: series}, nil
		}
		wantDrill(t, d, "after 3 attempts")
	})
}

// Two test clusters run identically, so each is a clone of the other until their requests differ.
func TestDrill_FailsOnAClonesData(t *testing.T) {
	for part, request := range map[string]func(string) *pb.InternalRaftRequest{
		"keys": func(s string) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: []byte(s)}}
		},
		"leases": func(s string) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: int64(s[0]), TTL: 999}}
		},
		"users and roles": func(s string) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: s}}
		},
	} {
		original, _ := node.NewBackupCluster(t, 1)
		clone, _ := node.NewBackupCluster(t, 1)
		d := newDrill(original, 0)
		d.Bucket = clone.Bucket()
		clone.Leader().Apply(request("a"))
		clone.Leader().Ships()
		wantDrill(t, d, "never had")
		original.Leader().Apply(request("b"))
		wantDrill(t, d, "in its "+part+":")
	}
}
