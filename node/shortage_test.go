package node

import (
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/sim/world"
)

func TestShortage_RaisesTheAlarmUntilThereIsRoom(t *testing.T) {
	c := newCluster(t, 3, func(c *Config) { c.AlarmQuota = 1 << 30 })
	l := c.leader().raised()
	f, limit := c.seat(l.id%3+1), space.Limit{Bytes: 1 << 30}
	f.member.ports.Space = &SpacePorts{Lane: f.member.ports.ReachLane, MemoryLimit: func() space.Limit { return limit }}
	l.apply(large("a"))
	for _, step := range []struct {
		memory, disk int64
		want         string
	}{{1 << 30, 1 << 30, ""}, {20_000, 1 << 30, "memory"}, {1 << 30, 1, "disk"}, {1 << 30, 1 << 30, ""}} {
		limit.Bytes, f.size = step.memory, f.bytesOf("")+step.disk
		c.run(6 * time.Second)
		what, _, _ := strings.Cut(f.member.shortage.why, ":")
		short := step.want != ""
		if what != step.want || f.member.Status().Short != short || (len(l.alarms()) == 1) != short {
			t.Errorf("%+v: short of %q, and the alarms are %v", step, what, l.alarms())
		}
	}
}

// A start needs the log from where the newest snapshot on the disk began, also while the next one is
// being written.
func TestShortage_CountsTheLogFromTheSnapshotThatIsThere(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.leader().raised()
	l.apply(large("a"))
	lane := l.hang(&l.member.ports.SnapshotLane)
	l.turn(l.member.snapshots.renew)
	l.apply(large("b"))
	during := l.member.snapshots.toReplay()
	lane.release()
	c.run(time.Second)
	if after := l.member.snapshots.toReplay(); during/10_000 != 2 || after/10_000 != 1 {
		t.Errorf("%d bytes while a snapshot is written, and %d after it", during, after)
	}
}

// Files that are being given back make the two differ, and a snapshot takes room as it is written.
func TestShortage_IsNotMisledByWorkOnTheDisk(t *testing.T) {
	log, snapshots := world.NewDisk(), world.NewDisk()
	snapshots.Spare = 0
	snapshots.Fill(1 << 20)
	before := measureDisks(log, snapshots)
	snapshots.Put(snapshot.Name(9, 2)+".tmp", make([]byte, 900<<10))
	if during := measureDisks(log, snapshots); during != before || during.Apart {
		t.Errorf("at rest %+v, and now %+v", before, during)
	}
}
