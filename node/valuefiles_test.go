package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// outsiders is a cluster of three whose values leave the memory at once, a few to a file.
func outsiders(t *testing.T) *cluster {
	t.Helper()
	return newCluster(t, 3, outsiding)
}

func outsiding(c *core.Config) {
	c.Limits.ValuesFrom, c.Limits.ValueMemory, c.Limits.ValueFileBytes = 100, 1, 4000
	c.SnapshotEntries, c.RetainBytes, c.ScrubInterval = 20, 1, time.Hour
}

// spoil damages all values that a member needs in a file, and says how many there are.
func (s *testMember) spoil(number uint32) int {
	pieces := s.member.machine.Published().Extents(number)
	for _, p := range pieces {
		s.disk.Content(values.Name(number))[p.Offset+int64(p.Bytes)-1] ^= 16
	}
	return len(pieces)
}

// A file is mostly garbage, and what is left in it is damaged: the member goes on, gets the value from
// another one, and is rid of the file.
func TestValueFiles_DamageIsMetWhileValuesMove(t *testing.T) {
	c := outsiders(t)
	l, s := c.leader(), c.testMember(1)
	value := func(i int) string { return strings.Repeat(fmt.Sprint("value ", i, " "), 100) }
	l.apply(putValue("kept", value(-1)))
	for i := range 100 {
		l.apply(putValue("other", value(i)))
	}
	first := s.names("values-")[0]
	c.until("all has left the memory", func() bool { return s.member.machine.ValuesInMemory() == 0 })
	if n := s.spoil(1); n == 0 {
		t.Fatal("nothing is in the first file")
	}
	l.apply(compact(s.member.machine.Revision(), false))
	c.until("the damage is found", func() bool { return s.failed != nil || slices.Contains(s.damaged, first) })
	c.until("the value is there again", func() bool { return s.failed != nil || slices.Contains(s.repaired, first) })
	if s.failed != nil {
		t.Fatalf("the member ends: %v", s.failed)
	}
	kv, err := s.member.machine.Published().ValueAt([]byte("kept"), store.Revision{Main: 2})
	if err != nil || !strings.Contains(string(kv), value(-1)) {
		t.Errorf("the value is %q, error %v", kv, err)
	}
	c.until("the file is gone", func() bool {
		l.apply(putValue("other", "small"))
		return !slices.Contains(s.names("values-"), first)
	})
}

// A value that came from another member must outlive a restart: the snapshot that named the damaged
// place is replaced.
func TestValueRepair_IsDurable(t *testing.T) {
	c := outsiders(t)
	l, s := c.leader(), c.testMember(1)
	for i := range 60 {
		l.apply(putValue(fmt.Sprint("k", i), strings.Repeat(fmt.Sprint("value ", i, " "), 100)))
	}
	c.until("all has left the memory, and the snapshot names it", func() bool {
		return s.member.machine.ValuesInMemory() == 0 && !s.member.storage.Saving() && s.member.log.Snapshot().Index > 30
	})
	damaged := s.spoil(1)
	s.member.machine.Published().CheckValues(0, 1<<30)
	c.until("all values are there again", func() bool { return len(s.repaired) == damaged })
	c.run(5 * time.Second)
	for _, o := range c.members {
		o.cut = true // nobody can help out
	}
	s.reopened()
	s.damaged = nil
	s.member.machine.Published().CheckValues(0, 1<<30)
	c.run(5 * time.Second)
	if len(s.damaged) > 0 {
		t.Errorf("after a restart, %d of %d values are damaged again", len(s.damaged), damaged)
	}
}

// A leader whose disk has lost many values is soon able to send its state: it learns of them together, and
// does not wait when all are there again.
func TestValueRepair_OfAStateThatAFollowerLacks(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.Limits.ValuesFrom, c.Limits.ValueMemory, c.Limits.ValueFileBytes = 100, 1, 4000
	})
	l, f := c.elect(1), c.testMember(3)
	for i := range 15 {
		l.apply(putValue(fmt.Sprint("k", i), strings.Repeat(fmt.Sprint("value ", i, " "), 100)))
	}
	f.cut = true
	l.outpace()
	l.outpace()
	c.until("all has left the memory", func() bool { return l.member.machine.ValuesInMemory() == 0 })
	damaged := 0
	for file := range uint32(20) {
		damaged += l.spoil(file + 1)
	}
	sent := c.countSnapshots()
	f.cut = false
	if c.run(3 * time.Second); *sent == 0 || damaged < 10 || !level(l, f)() {
		t.Errorf("%d values were damaged, %d are repaired, and the follower is not level", damaged, len(l.repaired))
	}
}

// Nobody could help, as all others were away. Who reads the value again need not wait until others are asked
// of old habit.
func TestValueRepair_AsksThoseWhoAreBack(t *testing.T) {
	c := outsiders(t)
	l, s := c.leader(), c.testMember(1)
	l.apply(putValue("k", strings.Repeat("value ", 100)))
	c.until("the value has left the memory", func() bool {
		return s.member.machine.Revision() == 2 && s.member.machine.ValuesInMemory() == 0
	})
	if s.spoil(1) != 1 {
		t.Fatal("there is no such value in the first file")
	}
	for _, o := range c.members {
		o.cut = true
	}
	read := func() { s.member.machine.Published().CheckValues(0, 1<<30) }
	read()
	c.until("nobody has it", func() bool {
		damaged, lost := s.member.valueRepair.Outstanding()
		return damaged == 1 && lost == 1
	})
	c.run(time.Second)
	for _, o := range c.members {
		o.cut = false
	}
	for range 3 {
		read()
		c.run(6 * time.Second)
	}
	if len(s.repaired) != 1 {
		t.Error("the value is still damaged")
	}
}

// A follower that lags is sent old entries for as long as they are less than the state. Most of that lies
// in files here, and not in the snapshot.
func TestRetention_CountsValuesInFiles(t *testing.T) {
	c := outsiders(t)
	l := c.leader()
	random, stored := rand.NewChaCha8([32]byte{}), int64(0)
	for i := range 60 {
		value := make([]byte, 1000)
		_, _ = random.Read(value) // never fails
		l.apply(putValue(fmt.Sprint("k", i), string(value)))
		stored += int64(len(value))
	}
	c.until("all has left the memory, and the snapshot names it", func() bool {
		return l.member.machine.ValuesInMemory() == 0 && !l.member.storage.Saving() && l.member.log.Snapshot().Index > 30
	})
	if kept := l.member.storage.Stats().RetainBytes; kept < stored {
		t.Errorf("the log keeps %d bytes for followers, and the state has %d", kept, stored)
	}
}

// After a sync that has failed nobody knows what the disk has. The member has let go of values by then, so
// it must not go on as after a snapshot that can't be written for another reason.
func TestValueFiles_AFailedSyncEndsTheMember(t *testing.T) {
	c := outsiders(t)
	l := c.leader()
	l.unsynced = errors.New("input/output error")
	for i := range 60 {
		if l.failed == nil {
			l.propose(putValue(fmt.Sprint("k", i), strings.Repeat(fmt.Sprint("value ", i, " "), 100)))
			c.run(50 * time.Millisecond)
		}
	}
	if !errors.Is(l.failed, l.unsynced) {
		t.Errorf("the member goes on: %v", l.failed)
	}
}

// A start that is refused leaves the disk as it was, though a large snapshot is read into files of values.
func TestOpen_ARefusalLeavesNoFilesOfValues(t *testing.T) {
	c := outsiders(t)
	c.config.Limits.ValueMemory, c.config.Limits.SnapshotBlockBytes = 1<<20, 1000 // so that the snapshot has the values, and not all in one block
	for _, s := range c.members {
		s.reopened()
	}
	l := c.leader()
	c.until("the cluster knows files of values", func() bool { return l.member.machine.Format() >= format.ValueFiles })
	for i := range 30 {
		l.apply(putValue(fmt.Sprint("k", i), strings.Repeat(fmt.Sprint("value ", i, " "), 100)))
	}
	c.until("there is a snapshot", func() bool { return len(l.names("snap-")) > 0 && !l.member.storage.Saving() })
	snap := l.names("snap-")[0]
	l.kill()
	content := l.disk.Content(snap)
	content[len(content)-20] ^= 1
	before := l.names("")
	c.config.Limits.ValueMemory = 1
	if err := l.tryOpen(); !errors.Is(err, wal.ErrCorrupt) {
		t.Fatalf("it starts from a damaged snapshot: %v", err)
	}
	if after := l.names(""); !slices.Equal(before, after) {
		t.Errorf("before the start there were %q, and %q after it", before, after)
	}
}

// What a start has applied of the log leaves the memory at once, and then the process gives back what it
// does not use.
func TestValueFiles_AStartLeavesNothingInMemory(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.Limits.ValuesFrom, c.Limits.ValueMemory = 100, 1<<20 })
	s := c.leader()
	c.until("the cluster knows files of values", func() bool { return s.member.machine.Format() >= format.ValueFiles })
	for i := range 50 {
		s.apply(putValue(fmt.Sprint("k", i), strings.Repeat("value", 1000)))
	}
	s.reopened()
	left := int64(-1) // as memory was given back last
	s.member.ports.FreeMemory = func() { left = s.member.machine.ValuesInMemory() }
	if c.run(storage.ValueResidency / 2); left != 0 {
		t.Errorf("%v after the start, %d bytes of values are in memory", storage.ValueResidency/2, left)
	}
	s.apply(putValue("new", strings.Repeat("value", 10_000)))
	if c.run(storage.ValueResidency / 4); s.member.machine.ValuesInMemory() == 0 {
		t.Error("what comes later leaves the memory as soon")
	}
}

// A few keys are updated all the time, so that there are always differences to store. Sizes are a
// 256th of production's.
func TestValueFiles_GoUnderSteadyUpdates(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) {
		c.SnapshotBytes, c.Limits.ValueFileBytes, c.Limits.ValueMemory = 256<<10, 256<<10, 64<<10
	})
	l, most := c.leader().raised(), 0
	for i := range 3000 {
		value := incompressible(i, 2000)
		l.apply(putValue(fmt.Sprint("k", value[0]%20), value))
		c.run(3 * time.Millisecond)
		if i%100 == 99 {
			l.apply(compact(l.member.machine.Revision()-50, false))
		}
		most = max(most, len(l.names("values-")))
	}
	if most > 8 { // 23 are written
		t.Errorf("%d files of values at a time, for %d KiB that are needed", most, l.member.machine.ValuesInFiles()>>10)
	}
}
