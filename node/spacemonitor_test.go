package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/space"
)

func TestShortage_OfMemoryRaisesTheAlarmUntilThereIsRoom(t *testing.T) {
	c := newCluster(t, 3, func(c *Config) { c.AlarmQuota = 1 << 30 })
	l := c.leader().raised()
	f, limit := c.seat(l.id%3+1), space.Limit{}
	f.member.ports.Space = &SpacePorts{Lane: f.member.ports.ReachLane,
		MemoryLimit: func() space.Limit { return limit }}
	for _, limit.Bytes = range []int64{1 << 30, 20_000, 1 << 30} {
		if limit.Bytes == 1<<30 && len(l.alarms()) == 0 {
			l.apply(large("a"))
		}
		c.run(6 * time.Second)
		short := limit.Bytes < 1<<30
		if f.member.Status().Short != short || (len(l.alarms()) == 1) != short {
			t.Errorf("with %d bytes, the alarms are %v", limit.Bytes, l.alarms())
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
