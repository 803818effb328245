package space

import (
	"strings"
	"testing"
)

func TestLimit_IsShortWhileARestartStillFits(t *testing.T) {
	b := Limit{Bytes: 600 * mb}
	for _, c := range []struct {
		name string
		e    Usage
		was  bool
		want string // a part of what is said; empty: nothing is
	}{
		{"a state with room", Usage{Memory: 300 * mb}, false, ""},
		{"a large one", Usage{Memory: 520 * mb}, false, "memory: the keys and their history use 520 MiB"},
		{"a snapshot that has large values whole", Usage{Stored: 5000 * mb, Snapshot: 5000 * mb, Memory: 100 * mb, Log: 50 * mb}, false, ""},
		{"keys whose deletion takes as much as they do", Usage{Memory: 300 * mb, Keys: 4 << 20}, false, "restarting and deleting them"},
		{"a log that is as long as the state", Usage{Memory: 300 * mb, Log: 290 * mb}, false, "the WAL has grown by 290 MiB"},
		{"hardly enough", Usage{Memory: 400 * mb}, false, ""},
		{"hardly enough again", Usage{Memory: 400 * mb}, true, "memory: "},
		{"enough again", Usage{Memory: 380 * mb}, true, ""},
	} {
		if why := b.Shortage(&c.e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
	if none := (Limit{Bytes: Unbounded}); none.Shortage(&Usage{Memory: Unbounded / 4}, true) != "" {
		t.Error("short of memory that nothing bounds")
	}
}

func TestDisks_AreShortWhileASnapshotStillFits(t *testing.T) {
	e := Usage{Stored: 200 * mb, Snapshot: 180 * mb, Log: 100 * mb}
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
		{"two disks with room", Disks{DataFree: 210 * mb, LogFree: 38 * mb, SeparateWAL: true, Segment: 64 * mb}, false, ""},
		{"two disks, and none for the next snapshot", Disks{DataFree: 190 * mb, LogFree: 900 * mb, SeparateWAL: true, Segment: 64 * mb}, false, "disk: the next snapshot needs"},
		{"two disks, and none for the log", Disks{DataFree: 900 * mb, LogFree: 28 * mb, SeparateWAL: true, Segment: 64 * mb}, false, "disk: the WAL needs"},
	} {
		if why := c.d.DescribeShortage(&e, c.was); (why == "") != (c.want == "") || !strings.Contains(why, c.want) {
			t.Errorf("%s: %q", c.name, why)
		}
	}
}
