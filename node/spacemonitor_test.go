package node

import (
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/space"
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
		what, _, _ := strings.Cut(f.member.spaceMonitor.Reason(), ":")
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
	l.turn(l.member.storage.RenewSnapshot)
	l.apply(large("b"))
	during := l.member.storage.ReplayBytes()
	lane.release()
	c.run(time.Second)
	if after := l.member.storage.ReplayBytes(); during/10_000 != 2 || after/10_000 != 1 {
		t.Errorf("%d bytes while a snapshot is written, and %d after it", during, after)
	}
}
