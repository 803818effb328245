package node_test

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

func emptyPut(key string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key)}}
}

func keysHash(v *statemachine.View) uint64 { return node.BackupStateOf(v).GetKeysHash() }

// listedFrom lists the last series as detcdutl does for --to-entry.
func listedFrom(t *testing.T, c *node.Cluster, entry uint64) *offline.BucketReader {
	t.Helper()
	catalog, err := archive.ListFrom(c.Bucket(), lastHistory(t, c).Catalog.History, entry)
	if err != nil {
		t.Fatal(err)
	}
	return &offline.BucketReader{Bucket: c.Bucket(), Catalog: catalog}
}

// withholding lists one object, but does not deliver it.
type withholding struct {
	port.Bucket
	name string
}

func (b withholding) Get(name string) (io.ReadCloser, error) {
	if name == b.name {
		return nil, errors.New("503 SlowDownRead")
	}
	return b.Bucket.Get(name)
}

func TestUploaded_AnUnreadableSegmentHidesNoFork(t *testing.T) {
	for name, test := range map[string]struct {
		cloneWrites int
		target      offline.RecoveryTarget
	}{
		"the clone is ahead":    {10, offline.RecoveryTarget{}},
		"the original is ahead": {1, offline.RecoveryTarget{Revision: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			c, l := node.NewBackupCluster(t, 1)
			c.Run(65 * time.Second)
			clone := l.Clone()
			for range 5 {
				l.Apply(emptyPut("original"))
			}
			l.Ships()
			own := lastHistory(t, c).Catalog.Head()
			clone.Overwrites(test.cloneWrites)
			clone.Ships()
			from := lastHistory(t, c)
			_, _, err := from.StateAt(test.target, store.External{})
			if !errors.As(err, new(*offline.ForkError)) {
				t.Fatalf("got %v, want a fork", err)
			}
			from.Bucket = withholding{from.Bucket, own.Name()}
			got, point, err := from.StateAt(test.target, store.External{})
			if err == nil && keysHash(got.Publish()) == keysHash(clone.View()) {
				t.Errorf("the clone's data is restored, as %v", point)
			}
		})
	}
}

func TestUploaded_AClonesFullBackupIsNotMixedWithTheOriginalsLog(t *testing.T) {
	for _, version := range []format.Version{format.FileNames, format.Newest} {
		c, l := node.NewBackupClusterAt(t, 1, version)
		c.Run(time.Minute)
		l.Kill() // for the copy, so both continue in the same term
		clone := l.Clone()
		l.Open()
		c.Leader()
		c.Run(5 * time.Second)
		clone.Apply(emptyPut("clone"))
		clone.Ships()
		clone.OwesBase()
		clone.Cluster().Run(10 * time.Second)
		for range 10 {
			l.Apply(emptyPut("original"))
		}
		entry, _ := l.View().Applied()
		want := keysHash(l.View())
		l.Apply(emptyPut("original"))
		l.Ships()
		got, point, err := listedFrom(t, c, entry).StateAt(offline.RecoveryTarget{Index: entry},
			store.External{})
		if err == nil && keysHash(got.Publish()) != want {
			t.Errorf("format %d: %v is a state that neither cluster had", version, point)
		}
	}
}

// firstListFails fails one listing.
type firstListFails struct {
	port.Bucket
	failed bool
}

func (b *firstListFails) List(prefix, after string, visit func(string, int64) bool) error {
	if !b.failed {
		b.failed = true
		return errors.New("503 SlowDown")
	}
	return b.Bucket.List(prefix, after, visit)
}

func TestUploaded_UsesTheIntactCopyOfARetriedUpload(t *testing.T) {
	for _, version := range []format.Version{format.FileNames, format.Newest} {
		c, l := node.NewBackupClusterAt(t, 1, version)
		c.Run(time.Minute)
		bucket := c.Bucket().(*world.Bucket)
		bucket.Faults.LostAnswers = 1000
		l.Overwrites(1)
		c.Run(time.Second)
		bucket.Faults.LostAnswers = 0
		l.Ships()
		retried := lastHistory(t, c).Catalog.Head()
		l.Overwrites(1)
		l.Ships()
		bucket.Set(retried.Name(), []byte("garbage"))
		_, _, err := listedFrom(t, c, math.MaxUint64).StateAt(offline.RecoveryTarget{},
			store.External{})
		if err != nil {
			t.Errorf("format %d: %v", version, err)
		}
	}
}

func TestUploaded_ARestartDuringARepairMakesNoGap(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.Overwrites(1)
	l.OwesBase()
	c.Run(time.Minute)
	l.EndsNoBase() // a large one takes long
	if err := c.Bucket().Remove(lastHistory(t, c).Catalog.FullBackups[1].Name()); err != nil {
		t.Fatal(err)
	}
	c.Run(time.Minute)
	l.Overwrites(1)
	c.Run(10 * time.Second)
	restoresAs(t, c, offline.RecoveryTarget{}, 3) // from the older full backup
	l.Kill()
	l.Open()
	l.EndsNoBase()
	c.Leader()
	c.Run(10 * time.Second)
	l.Overwrites(1)
	c.Run(time.Minute)
	restoresAs(t, c, offline.RecoveryTarget{}, 4)
}

// Each cluster has its own segments with the same ends.
func TestUploaded_OneBranchOfTwinsIsTheOriginal(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.Kill()
	clone := l.Clone()
	l.Open()
	c.Leader()
	c.Run(3 * time.Second)
	clone.Cluster().Run(3 * time.Second)
	for range 2 {
		clone.Apply(emptyPut("clone"))
		clone.Ships()
		l.Apply(emptyPut("original"))
		l.Ships()
	}
	from := lastHistory(t, c)
	_, _, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
	fork, ok := errors.AsType[*offline.ForkError](err)
	if !ok {
		t.Fatalf("got %v, want a fork", err)
	}
	var results []string
	for _, b := range fork.Branches {
		from.Branch = b.Name
		got, point, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
		if err != nil {
			results = append(results, err.Error())
		} else if keysHash(got.Publish()) == keysHash(l.View()) {
			return
		} else {
			results = append(results, point.String())
		}
	}
	t.Errorf("no branch has the original's state:\n%s", strings.Join(results, "\n"))
}

func TestUploaded_AnUnlinkedBranchRestoresToTheEndOfAnObject(t *testing.T) {
	c, l := node.NewBackupClusterAt(t, 1, format.FileNames)
	c.Run(65 * time.Second)
	clone := l.Clone()
	clone.Overwrites(1)
	clone.Ships()
	l.Overwrites(10)
	l.Ships()
	from := lastHistory(t, c)
	_, _, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
	from.Branch = err.(*offline.ForkError).Branches[0].Name
	_, _, err = from.StateAt(offline.RecoveryTarget{Revision: 5}, store.External{})
	_, advice, _ := strings.Cut(fmt.Sprint(err), "--to-entry")
	var before, after uint64
	if n, _ := fmt.Sscanf(advice, "%d or %d", &before, &after); n != 2 {
		t.Fatalf("got %v, want two entries", err)
	}
	for index, revision := range map[uint64]int64{before: 1, after: 11} {
		_, point, err := from.StateAt(offline.RecoveryTarget{Index: index}, store.External{})
		if err != nil || point.Revision != revision {
			t.Errorf("got %v, error %v; want revision %d", point, err, revision)
		}
	}
}
