package space

import (
	"strings"
	"testing"
)

const mb = 1 << 20

func TestLimit_IsShortWhileARestartStillFits(t *testing.T) {
	b := Limit{Bytes: 600 * mb}
	for _, c := range []struct {
		name string
		e    Use
		was  bool
		want string // a part of what is said; empty: nothing is
	}{
		{"a state with room", Use{Memory: 300 * mb}, false, ""},
		{"a large one", Use{Memory: 520 * mb}, false, "memory: the keys and their history use 520 MiB"},
		{"a snapshot that has large values whole", Use{Stored: 5000 * mb, Snapshot: 5000 * mb, Memory: 100 * mb, Log: 50 * mb}, false, ""},
		{"keys whose deletion takes as much as they do", Use{Memory: 300 * mb, Keys: 4 << 20}, false, "restarting and deleting them"},
		{"a log that is as long as the state", Use{Memory: 300 * mb, Log: 290 * mb}, false, "the WAL has grown by 290 MiB"},
		{"hardly enough", Use{Memory: 400 * mb}, false, ""},
		{"hardly enough again", Use{Memory: 400 * mb}, true, "memory: "},
		{"enough again", Use{Memory: 380 * mb}, true, ""},
	} {
		if why := b.Shortage(&c.e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
	if none := (Limit{Bytes: Unbounded}); none.Shortage(&Use{Memory: Unbounded / 4}, true) != "" {
		t.Error("short of memory that nothing bounds")
	}
}

func TestDisks_AreShortWhileASnapshotStillFits(t *testing.T) {
	e := Use{Stored: 200 * mb, Snapshot: 180 * mb, Log: 100 * mb}
	for _, c := range []struct {
		name string
		d    Disks
		was  bool
		want string
	}{
		{"room", Disks{DataFree: 238 * mb, Segment: 64 * mb}, false, ""},
		{"none for the next snapshot", Disks{DataFree: 218 * mb, Segment: 64 * mb}, false, "disk: the next snapshot and the WAL until then need 232 MiB, but only 218 MiB"},
		{"an older snapshot, which goes", Disks{DataFree: 150 * mb, Older: 120 * mb, Segment: 64 * mb}, false, ""},
		{"a log that only others may want", Disks{DataFree: 150 * mb, Log: 350 * mb, Segment: 64 * mb}, false, ""},
		{"a log that is needed", Disks{DataFree: 150 * mb, Log: 228 * mb, Segment: 64 * mb}, false, "disk: "},
		{"hardly enough again", Disks{DataFree: 238 * mb, Segment: 64 * mb}, true, "disk: "},
		{"two disks with room", Disks{DataFree: 210 * mb, LogFree: 38 * mb, Apart: true, Segment: 64 * mb}, false, ""},
		{"two disks, and none for the next snapshot", Disks{DataFree: 190 * mb, LogFree: 900 * mb, Apart: true, Segment: 64 * mb}, false, "disk: the next snapshot needs"},
		{"two disks, and none for the log", Disks{DataFree: 900 * mb, LogFree: 28 * mb, Apart: true, Segment: 64 * mb}, false, "disk: the WAL needs"},
	} {
		if why := c.d.Shortage(&e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
}
