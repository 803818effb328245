package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// picky is a member's disk that takes all but snapshots, where the test says so.
type picky struct {
	*world.Disk
	testMember *testMember
}

func (p picky) Create(name string, size int64) (port.File, error) {
	if p.testMember.refused != nil && strings.HasPrefix(name, "snap-") {
		return nil, fmt.Errorf("create %s: %w", name, p.testMember.refused)
	}
	f, err := p.Disk.Create(name, size)
	if err == nil && strings.HasPrefix(name, "values-") {
		return unsynced{bounded{f, p.testMember}, p.testMember}, nil
	}
	if err == nil && strings.HasPrefix(name, "snap-") {
		return bounded{f, p.testMember}, nil
	}
	return f, err
}

func (p picky) FreeSpace() (int64, error) {
	if p.testMember.size == 0 {
		return p.Disk.FreeSpace()
	}
	return p.testMember.room(), nil
}

// room is what is free on a disk that has a size.
func (s *testMember) room() int64 { return max(0, s.size-s.bytesOf("")) }

// bounded is a file that grows only while its disk has room.
type bounded struct {
	port.File
	testMember *testMember
}

func (f bounded) WriteAt(p []byte, off int64) (int, error) {
	if f.testMember.size > 0 && int64(len(p)) > f.testMember.room() {
		return 0, port.ErrNoSpace
	}
	return f.File.WriteAt(p, off)
}

// unsynced is a file whose syncs or writes fail, where the test says so.
type unsynced struct {
	port.File
	testMember *testMember
}

func (f unsynced) WriteAt(p []byte, off int64) (int, error) {
	if most := f.testMember.valuesMost; most > 0 &&
		f.testMember.bytesOf("values-")+int64(len(p)) > most {
		return 0, port.ErrNoSpace
	}
	return f.File.WriteAt(p, off)
}

func (f unsynced) Sync() error {
	if f.testMember.unsynced != nil {
		return f.testMember.unsynced
	}
	return f.File.Sync()
}

// A snapshot that can't be written does not end the member. It goes on with its log, tries again
// ever more rarely, and has its snapshot once the disk takes it.
func TestSnapshot_OneThatCanNotBeWrittenIsTriedAgain(t *testing.T) {
	for _, reason := range []error{port.ErrNoSpace, errors.New("input/output error")} {
		const due = 64 << 10
		c := newCluster(t, 1, func(c *core.Config) { c.SnapshotBytes = due })
		l := c.leader()
		l.refused = reason
		for range 3 * due / 1000 {
			l.apply(put("k"+strings.Repeat("x", 1000), 0))
		}
		c.run(time.Minute)
		if s := l.member.Status(); s.Failed != nil || s.SnapshotIndex != 0 || !s.SnapshotOverdue || s.SnapshotsFailed < 3 || s.SnapshotsFailed > 6 {
			t.Fatalf("%v: failed %v, snapshot %d, overdue %v after %d tries", reason, s.Failed, s.SnapshotIndex, s.SnapshotOverdue, s.SnapshotsFailed)
		}
		l.apply(put("still", 0))
		l.refused = nil
		c.until("there is a snapshot", func() bool { return l.member.Status().SnapshotIndex > 0 })
		if l.member.Status().SnapshotOverdue {
			t.Errorf("%v: the snapshot is there, and still overdue", reason)
		}
	}
}
