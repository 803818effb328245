package node_test

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

func diskUsage(t *testing.T, d port.Disk) int64 {
	names, _ := d.List() // a simulated disk without faults
	return sizeOfFiles(t, d, names)
}

func sizeOfFiles(t *testing.T, d port.Disk, names []string) (total int64) {
	for _, name := range names {
		f, err := d.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		size, _ := f.Size()
		_ = f.Close()
		total += size
	}
	return total
}

// tempFile is deleted when it is closed.
type tempFile struct {
	port.File
	disk port.Disk
	name string
}

func (f tempFile) Close() error { return f.disk.Remove(f.name) }

// wholeState serializes a state, which reads every version of every value.
func wholeState(t *testing.T, v *statemachine.View) []byte {
	snapshot := v.Snapshot()
	defer snapshot.Close()
	state, err := io.ReadAll(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// smallValueFiles starts a member that takes no second full backup by itself.
func smallValueFiles(t *testing.T, version format.Version) (*node.Cluster, *node.TestMember) {
	c, l := node.NewBackupClusterAt(t, 1, version)
	limits := &c.Config().Limits
	limits.FullBackupAfterBytes = math.MaxInt64
	limits.ValueMemory = 32 << 10
	limits.ValueFileBytes = 128 << 10
	limits.UploadInterval = 100 * time.Millisecond
	l.Kill()
	l.Open()
	return c, c.Leader()
}

// One value is rewritten and compacted, so the log is many times larger than the state. Values
// that stay are spread over the files, which therefore can't just be deleted.
func TestUploaded_ALongLogFitsInTwiceTheMembersDiskSpace(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	c, l := smallValueFiles(t, format.Newest)
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 4<<10)
	for i := range 2000 {
		_, _ = random.Read(value[:[]int{len(value), 8}[i%2]]) // every other one makes a delta
		key := "hot"
		if i%60 == 0 {
			key = fmt.Sprint("cold", i)
		}
		l.Apply(&pb.InternalRaftRequest{
			Put: &pb.PutRequest{Key: []byte(key), Value: bytes.Clone(value)}})
		if i%10 == 0 {
			l.Apply(&pb.InternalRaftRequest{
				Compaction: &pb.CompactionRequest{Revision: l.View().Revision()}})
			c.Run(time.Second)
		}
	}
	restoresInTwiceTheSpace(t, c, 1, diskUsage(t, l.Disk()))
}

// The member stores old versions as deltas. A full backup does so only from bucket format 3 on.
func TestUploaded_ALongHistoryFitsInTwiceTheMembersDiskSpace(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	whole, stored := backUpLongHistory(t, format.BackupLinks), backUpLongHistory(t, format.Newest)
	if stored > whole/4 {
		t.Errorf("a full backup takes %d bytes with stored values, and %d without", stored, whole)
	}
}

// backUpLongHistory checks the restore of many similar versions, and returns their backup's size.
func backUpLongHistory(t *testing.T, version format.Version) int64 {
	c, l := smallValueFiles(t, version)
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 4<<10)
	_, _ = random.Read(value)
	for i := range 1000 {
		_, _ = random.Read(value[:8])
		l.Apply(&pb.InternalRaftRequest{
			Put: &pb.PutRequest{Key: fmt.Append(nil, i%3), Value: bytes.Clone(value)}})
		c.Run(500 * time.Millisecond)
	}
	l.OwesBase()
	c.Run(time.Minute)
	// The WAL is left out, as it may shrink at any time.
	restoresInTwiceTheSpace(t, c, l.View().Revision(), sizeOfFiles(t, l.Disk(), l.Names("values-")))
	from := lastHistory(t, c)
	inMemory, _, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
	if err != nil || keysHash(inMemory.Publish()) != keysHash(l.View()) {
		t.Fatalf("without a disk, a restore gives other keys: error %v", err)
	}
	wholeState(t, inMemory.Publish())
	return from.Catalog.FullBackups[len(from.Catalog.FullBackups)-1].Stored
}

// restoresInTwiceTheSpace verifies, and restores from the full backup of a revision.
func restoresInTwiceTheSpace(t *testing.T, c *node.Cluster, baseRevision, member int64) {
	l := c.Leader()
	limits := c.Config().Limits
	l.Overwrites(1) // the last entry may be a note, which is not uploaded
	last, _ := l.View().Applied()
	want := wholeState(t, l.View())
	l.Ships()

	from := lastHistory(t, c)
	if newest := from.Catalog.FullBackups[len(
		from.Catalog.FullBackups)-1]; newest.Revision != baseRevision {
		t.Fatalf("the last full backup is at %v", newest)
	}
	disk := world.NewDisk()
	from.Progress = func(o archive.Object) {
		if used := diskUsage(t, disk); used > 2*member {
			t.Fatalf("%d bytes are used at %v; the member uses %d", used, o, member)
		}
	}
	created := 0
	found, err := from.Verify(offline.Resources{Limits: limits, Scratch: func() (port.File, error) {
		created++
		file, err := disk.Create(fmt.Sprint(created), 0)
		return tempFile{file, disk, fmt.Sprint(created)}, err
	}})
	if left := diskUsage(t, disk); err != nil || len(found.Bad) > 0 || created < 2 || left > 0 {
		t.Fatalf("verify: %v, bad %v, %d files, %d bytes left", err, found.Bad, created, left)
	}

	config, _ := l.Config().WithDefaults() // the member runs with it
	files, err := storage.OpenValues(config, disk)
	if err != nil {
		t.Fatal(err)
	}
	outside := storage.ExternalOf(&config.Limits, files)
	outside.FilesAllowed = true
	machine, _, err := from.StateAt(offline.RecoveryTarget{Index: last}, outside)
	if err != nil {
		t.Fatal(err)
	}
	from.Progress(archive.Object{})
	t.Logf("restored: %d bytes, member: %d", diskUsage(t, disk), member)
	if !bytes.Equal(wholeState(t, machine.Publish()), want) {
		t.Error("the restored state differs from the member's")
	}
}
