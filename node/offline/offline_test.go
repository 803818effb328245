package offline

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// stored is a backup with some keys.
func stored(t *testing.T, keys ...string) *Backup {
	t.Helper()
	m := statemachine.New()
	for i, key := range keys {
		batch := logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: uint64(i) + 1},
			[]*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte(key), Value: []byte("value")}}})
		m.Apply(uint64(i)+1, 1, batch, true)
	}
	w, err := etcddb.NewWriter(m.Publish())
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	for part := w.Next(1 << 16); part != nil; part = w.Next(1 << 16) {
		text = append(text, part...)
	}
	return &Backup{In: bytes.NewReader(text), Size: int64(len(text)), Path: "backup"}
}

// silent takes no log lines.
type silent struct{}

func (silent) Log(port.Level, string, ...any) {}
func (silent) Muted() bool                    { return true }

func dataOn(log, snapshots *world.Disk) *Data {
	return &Data{
		Log: log, Snapshots: snapshots, Dir: "DIR", LogAt: "DIR/wal", SnapshotsAt: "DIR/snap", NotesAt: "DIR",
		Damaged: func(err error) bool { return errors.Is(err, wal.ErrCorrupt) }, Logger: silent{},
	}
}

// founded is the data of a member of a new cluster that begins with a backup.
func founded(t *testing.T, b *Backup) *Data {
	t.Helper()
	begins := NewCluster{ID: 7, Members: []core.Peer{{ID: 1, Name: "one", PeerURLs: []string{"http://one:2380"}}}}
	build := func(o store.External) (*statemachine.Machine, error) {
		return b.State(begins.RestoreHooks(o).Change)
	}
	d := dataOn(world.NewDisk(), world.NewDisk())
	if err := WriteInitialData(core.Config{ID: 1, ClusterID: 7}, d.ports(), build); err != nil {
		t.Fatal(err)
	}
	return d
}

// All of it goes without a file, a socket and a clock: a backup becomes a member's data, which is
// read, verified, compared, and made the start of another cluster.
func TestData_OnDisksInMemory(t *testing.T) {
	d := founded(t, stored(t, "a", "b"))
	other := founded(t, stored(t, "a", "b"))
	others := Others{Paths: []string{"OTHER"}, Find: func(path string) (port.Disk, string, error) { return other.Log, path + "/wal", nil }}
	held, err := d.Read(true, others)
	if err != nil || held.Revision != 3 || held.State.Keys() != 2 || len(held.Compared) != 1 {
		t.Fatalf("read %+v, error %v", held, err)
	}
	if v, err := d.Verify(Note{}); err != nil || len(v.Damages) > 0 || v.State == nil || v.Identity.Cluster != 7 {
		t.Errorf("verified %+v, error %v", v, err)
	}

	to := dataOn(world.NewDisk(), world.NewDisk())
	done, err := d.Recover(NewClusterOptions{Cluster: 9}, others, func() (node.Ports, error) { return to.ports(), nil })
	if err != nil || done.Before != 7 || done.Revision != 3 {
		t.Fatalf("recovered %+v, error %v", done, err)
	}
	if held, err = to.Read(false, Others{}); err != nil || held.Identity.Cluster != 9 || held.State.Keys() != 2 {
		t.Errorf("the new cluster: %+v, error %v", held, err)
	}
	if _, err := to.Read(false, others); err == nil || !strings.Contains(err.Error(), "can't be compared") {
		t.Errorf("data of two clusters was compared: error %v", err)
	}

	past, err := to.At(RecoveryTarget{Revision: 3})
	if err != nil {
		t.Fatal(err)
	}
	again := dataOn(world.NewDisk(), world.NewDisk())
	if done, err = past.RecoverAsNew(NewClusterOptions{Cluster: 11}, again.ports()); err != nil || done.Before != 9 || done.Revision != 3 {
		t.Errorf("recovered to %+v, error %v", done, err)
	}
}

// Whatever byte of the only snapshot is another one, it is found, and nothing is read.
func TestData_FindsDamage(t *testing.T) {
	d := founded(t, stored(t, "a"))
	v, err := d.Verify(Note{})
	if err != nil || len(v.Snapshots) != 1 {
		t.Fatalf("%+v, error %v", v, err)
	}
	f, err := d.Snapshots.Open(v.Snapshots[0].Name)
	if err != nil {
		t.Fatal(err)
	}
	one := make([]byte, 1)
	for _, at := range []int64{0, 40, v.Snapshots[0].Bytes / 2, v.Snapshots[0].Bytes - 1} {
		if _, err := f.ReadAt(one, at); err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{one[0] ^ 1}, at); err != nil {
			t.Fatal(err)
		}
		if v, err := d.Verify(Note{}); err != nil || len(v.Damages) != 1 || !strings.HasPrefix(v.Damages[0].File, "DIR") {
			t.Errorf("byte %d: %+v, error %v", at, v, err)
		}
		if _, err := d.Read(false, Others{}); err == nil || !strings.Contains(err.Error(), "Restore a backup") {
			t.Errorf("byte %d: error %v", at, err)
		}
		if _, err := f.WriteAt(one, at); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := dataOn(world.NewDisk(), world.NewDisk()).Read(false, Others{}); !errors.Is(err, ErrNoData) {
		t.Errorf("empty disks: error %v", err)
	}
}
