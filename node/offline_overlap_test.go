package node_test

import (
	"errors"
	"io"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/store"
)

// lostKey cannot decrypt the objects that end at an entry or before it.
type lostKey struct {
	port.Bucket
	upTo uint64
}

func (b lostKey) Get(name string) (io.ReadCloser, error) {
	if o, _ := archive.Parse(name); o.Index <= b.upTo {
		return nil, port.ErrNoKey
	}
	return b.Bucket.Get(name)
}

// The final upload has no note, so its entries are uploaded for both keys.
func TestUploaded_ANewRecipientIsNoFork(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.Overwrites(1)
	l.Ships()
	l.Overwrites(1)
	l.RestartsFor(7)
	bucket := lostKey{c.Bucket(), lastHistory(t, c).Catalog.End().Index}
	c.Run(time.Minute)
	l.Overwrites(3)
	l.Ships()
	from := listedFrom(t, c, 1)
	from.Bucket = bucket
	if _, _, err := from.StateAt(offline.RecoveryTarget{Revision: 5},
		store.External{}); err != nil {
		t.Error(err)
	}
}

// foreignKey cannot decrypt the objects that are not listed.
type foreignKey struct {
	port.Bucket
	readable []archive.Object
}

func (b foreignKey) Get(name string) (io.ReadCloser, error) {
	o, _ := archive.Parse(name)
	listed := func(r archive.Object) bool { return r.Name() == name }
	if o.Kind == archive.Log && !slices.ContainsFunc(b.readable, listed) {
		return nil, port.ErrNoKey
	}
	return b.Bucket.Get(name)
}

// The original writes less than its clone, but later, and for a key that the operator omits.
func TestUploaded_ALaterUploadForAnotherKeyIsAFork(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	clone := l.Clone()
	clone.Overwrites(10)
	clone.Ships()
	bucket := foreignKey{c.Bucket(), lastHistory(t, c).Catalog.Logs}
	l.Overwrites(1)
	l.Ships()
	from := listedFrom(t, c, 1)
	from.Bucket = bucket
	if _, _, err := from.StateAt(offline.RecoveryTarget{Revision: 5},
		store.External{}); err == nil {
		t.Error("the clone's state was restored")
	}
}

// cutting fails each upload, and keeps a part of it.
type cutting struct{ *world.Bucket }

func (b cutting) Put(name string, _ func(io.Writer) error) (int64, error) {
	b.Set(name, []byte("cut"))
	return 0, errors.New("connection reset")
}

func TestUploaded_TheRemainsOfAFailedSegmentAreNoLastingFork(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.UseBucket(cutting{c.Bucket().(*world.Bucket)})
	l.Overwrites(1)
	c.Run(time.Second)
	l.UseBucket(c.Bucket())
	l.Overwrites(1)
	c.Run(10 * time.Minute)
	wantDrill(t, newDrill(c, 60), "")
}

// The copy's objects have the first entries of the series, and the latest dates.
func TestUploaded_ACopyFromBeforeTheRetentionWindowDoesNoHarm(t *testing.T) {
	const keep = 10 * time.Minute
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.Overwrites(1)
	l.Ships()
	old := l.Disk().Clone()
	work := func(minutes int) {
		l.KeepsBackups(keep, time.Minute)
		for range minutes {
			c.Leader().Overwrites(1)
			c.Run(time.Minute)
		}
	}
	work(16)
	l.Kill()
	current, before := l.Disk(), lastHistory(t, c).Catalog

	l.SetDisk(old)
	l.Open()
	l.KeepsBackups(keep, time.Minute)
	l.UseBucket(&firstListFails{Bucket: c.Bucket()})
	c.Run(20 * time.Second)
	l.Kill()

	l.SetDisk(current)
	l.Open()
	work(6)
	from := listedFrom(t, c, 1)
	if slices.Contains(from.Catalog.FullBackups, before.FullBackups[0]) {
		t.Error("pruning has stopped")
	}
	target := offline.RecoveryTarget{Time: before.End().Time().Add(-time.Minute)}
	if _, _, err := from.StateAt(target, store.External{}); err != nil {
		t.Error(err)
	}
}

// A restore lists the segments that end with its full backup, so an audit has to.
func TestUploaded_AClonesSegmentThatEndsWithTheFullBackupIsNoLastingFork(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	clone := l.Clone()
	l.Overwrites(5)
	l.OwesBase()
	c.Run(5 * time.Minute)
	base := listedFrom(t, c, math.MaxUint64).Catalog.FullBackups[0]
	clone.Cluster().Run(5 * time.Minute)
	clone.Cluster().SetAway(true)
	applied, _ := clone.View().Applied()
	clone.Overwrites(int(base.Index - applied))
	clone.Cluster().SetAway(false)
	clone.Ships()
	c.Run(10 * time.Minute)
	wantDrill(t, newDrill(c, 60), "")
}
