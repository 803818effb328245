package server

import (
	"errors"
	"math"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/node"
)

const mb = 1 << 20

func TestSpace_ShortOfMemoryWhileARestartStillFits(t *testing.T) {
	b := bound{limit: 600 * mb, by: "--memory-limit", more: "more"}
	for _, c := range []struct {
		name string
		e    extent
		was  bool
		want string // a part of what is said; empty: nothing is
	}{
		{"a state with room", extent{memory: 300 * mb}, false, ""},
		{"a large one", extent{memory: 520 * mb}, false, "memory: the keys and their history take 520 MiB"},
		{"a snapshot that has large values whole", extent{stored: 5000 * mb, snapshot: 5000 * mb, memory: 100 * mb, log: 50 * mb}, false, ""},
		{"keys whose deletion takes as much as they do", extent{memory: 300 * mb, keys: 4 << 20}, false, "the room to delete them"},
		{"a log that is as long as the state", extent{memory: 300 * mb, log: 290 * mb}, false, "the log has grown by 290 MiB"},
		{"hardly enough", extent{memory: 400 * mb}, false, ""},
		{"hardly enough again", extent{memory: 400 * mb}, true, "memory: "},
		{"enough again", extent{memory: 380 * mb}, true, ""},
	} {
		if why := b.shortOfMemory(&c.e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
	if none := (bound{limit: math.MaxInt64}); none.shortOfMemory(&extent{memory: math.MaxInt64 / 4}, true) != "" {
		t.Error("short of memory that nothing bounds")
	}
}

func TestSpace_ShortOfDiskWhileASnapshotStillFits(t *testing.T) {
	e := extent{stored: 200 * mb, snapshot: 180 * mb, log: 100 * mb}
	for _, c := range []struct {
		name string
		d    disks
		was  bool
		want string
	}{
		{"room", disks{data: 270 * mb, segment: 64 * mb}, false, ""},
		{"none for the next snapshot", disks{data: 250 * mb, segment: 64 * mb}, false, "disk: the next snapshot and the log until then need 264 MiB, and there are 250 MiB"},
		{"an older snapshot, which goes", disks{data: 150 * mb, older: 120 * mb, segment: 64 * mb}, false, ""},
		{"a log that only others may want", disks{data: 150 * mb, logs: 350 * mb, segment: 64 * mb}, false, ""},
		{"a log that is needed", disks{data: 150 * mb, logs: 228 * mb, segment: 64 * mb}, false, "disk: "},
		{"hardly enough again", disks{data: 270 * mb, segment: 64 * mb}, true, "disk: "},
		{"two disks with room", disks{data: 210 * mb, log: 70 * mb, apart: true, segment: 64 * mb}, false, ""},
		{"two disks, and none for the next snapshot", disks{data: 190 * mb, log: 900 * mb, apart: true, segment: 64 * mb}, false, "disk: the next snapshot needs"},
		{"two disks, and none for the log", disks{data: 900 * mb, log: 60 * mb, apart: true, segment: 64 * mb}, false, "disk: the log needs"},
	} {
		if why := c.d.shortOfDisk(&e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
}

// A start needs the log from where the newest snapshot on the disk began, also while the next one is
// being written.
func TestSince_CountsFromTheSnapshotThatIsThere(t *testing.T) {
	s := since{}
	for i, c := range []struct {
		log              int64 // as the member says it
		snapshot, failed uint64
		want             int64
	}{
		{100, 0, 0, 100},
		{150, 0, 0, 150},
		{10, 0, 0, 160}, // a snapshot has begun
		{30, 0, 0, 180},
		{40, 7, 0, 40}, // it is there
		{50, 7, 0, 50},
		{5, 7, 0, 55},  // the next one has begun
		{60, 7, 1, 60}, // and could not be written
		{70, 7, 1, 70},
	} {
		if got := s.note(&node.Status{LogBytes: c.log, SnapshotIndex: c.snapshot, SnapshotsFailed: c.failed}); got != c.want {
			t.Errorf("look %d: %d bytes since the snapshot, want %d", i, got, c.want)
		}
	}
}

// A member that is filled refuses puts while it can still start again, takes deletions, and serves
// puts once there is room.
func TestSpace_AMemberThatIsFilledCanStartAgain(t *testing.T) {
	defer leaveGoAlone()()
	c := loopback(t)
	c.MemoryLimit, c.QuotaBytes = 32*mb, -1
	s := start(t, c)
	client := dial(t, s)
	var err error
	for i := 0; err == nil; i++ {
		if i > 1000 {
			t.Fatal("it takes whatever comes")
		}
		err = putKeys(t, client, "k", i)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal(err)
	}
	if err := s.Close(bounded(t)); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	client = dial(t, s)
	if _, err := client.Put(bounded(t), "k", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put after a restart: error %v", err)
	}
	deleted, err := client.Delete(bounded(t), "", clientv3.WithPrefix())
	if err == nil {
		_, err = client.Compact(bounded(t), deleted.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "room again", func() bool {
		_, err := client.Put(bounded(t), "k", "")
		return err == nil
	})
}
