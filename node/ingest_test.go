package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/statemachine/format"
)

// largeKeys is how many values of putLarge the states of these tests have.
const largeKeys = 200

// lagging returns a leader, and a follower that is cut off and needs its state.
func lagging(t *testing.T, known format.Version) (l, f *testMember) {
	return laggingAfter(t, known, func(*testMember) {})
}

// laggingAfter is lagging with something that happens to the follower before it is cut off.
func laggingAfter(t *testing.T, known format.Version, before func(f *testMember)) (l, f *testMember) {
	c := newSeats(t, 3, func(c *core.Config) {
		keepLittle(c)
		smallFiles(c)
		c.Limits.ValueMemory, c.ChunkBytes, c.SnapshotEntries = 4000, 2000, 50
	})
	for _, s := range c.members {
		s.known = known
		s.open()
	}
	l, f = c.elect(1), c.testMember(3)
	c.until("the version is raised", func() bool { return f.member.machine.Format() == known })
	f.apply(putValue("before", incompressible(-1, 5000)))
	before(f)
	c.run(time.Second)
	f.cut = true
	l.putLarge(0, largeKeys)
	for range 5 { // the log keeps as much as the state takes
		l.outpace()
	}
	return l, f
}

func TestIntake_StoresValuesOnce(t *testing.T) {
	l, f := lagging(t, format.Newest)
	c, sent, most := l.c, l.c.countSnapshots(), int64(0)
	f.cut = false
	c.until("the follower is level", func() bool {
		most = max(most, f.bytesOf("snap-")+f.bytesOf("values-"))
		return level(l, f)()
	})
	if own := l.bytesOf("snap-") + l.bytesOf("values-"); *sent != 1 || most > own+20_000 {
		t.Errorf("%d snapshots were sent. They took up to %d bytes, and the leader's own takes %d", *sent, most, own)
	}
	c.run(5 * time.Second)
	files := f.names("values-")
	f.reopened()
	if now, left := f.names("values-"), f.member.machine.ValuesInMemory(); !slices.Equal(now, files) || left > 0 {
		t.Errorf("a start makes %q of %q, and has %d bytes of values to write", now, files, left)
	}
	f.checkSnapshots()
}

// The stream takes seconds, and the collector looks meanwhile.
func TestIntake_KeepsItsFiles(t *testing.T) {
	l, f := lagging(t, format.Newest)
	f.cut = false
	f.stall(200 * time.Millisecond)
	l.c.until("the follower is level", level(l, f))
	f.checkSnapshots()
}

// An earlier transfer of the same snapshot has left its file, whose value files are garbage.
func TestIntake_RemovesAnUnusedCopyOfItsSnapshot(t *testing.T) {
	l, f := lagging(t, format.Newest)
	l.c.run(5 * time.Second)
	name := snapshot.Name(l.member.machine.Applied())
	file, err := f.disk.Create(name, 0)
	if err != nil {
		t.Fatal(err)
	}
	file.Close()
	files := len(f.names("values-"))
	f.cut = false
	f.stall(200 * time.Millisecond)
	l.c.until("values arrive", func() bool { return len(f.names("values-")) > files })
	if !f.member.Status().Installing || slices.Contains(f.names("snap-"), name) {
		t.Errorf("the snapshots are %q", f.names("snap-"))
	}
}

func TestIntake_LeavesNothingWhereThereIsNoRoom(t *testing.T) {
	l, f := lagging(t, format.Newest)
	c, files, before := l.c, f.names("values-"), f.bytesOf("values-")
	f.cut, f.valuesMost = false, 100_000
	c.until("it finds no room", func() bool { return len(f.lines[port.Warn]) > 0 && f.bytesOf("values-") > 90_000 })
	if c.run(2 * time.Second); f.bytesOf("values-") != before || f.failed != nil {
		t.Errorf("there were %q, and are %q; the member fails with %v", files, f.names("values-"), f.failed)
	}
	f.valuesMost = 0
	c.until("the follower is level", level(l, f))
}

func TestIntake_HasThePastGiveWay(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for name, before := range map[string]func(*testMember){
		"files of values": func(f *testMember) { f.churn(8) },
		"the log": func(f *testMember) {
			for range 5 {
				f.c.leader().outpace()
			}
		},
	} {
		l, f := laggingAfter(t, format.Newest, func(f *testMember) {
			f.member.env.Config().RetainLog = core.Retained{For: time.Hour}
			before(f)
		})
		f.cut, f.size = false, f.bytesOf("")+50_000
		l.c.until("the follower is level, whose room is taken by "+name, level(l, f))
		f.checkSnapshots()
	}
}

// An older build must be able to go on from the snapshot.
func TestIntake_StoresTheStreamWhereFilesAreNotAllowed(t *testing.T) {
	l, f := lagging(t, format.MemberDir)
	f.cut = false
	l.c.until("the follower is level", level(l, f))
	r, err := snapshot.Open(f.disk, f.member.log.Snapshot().Index, f.member.log.Snapshot().Term)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := io.ReadAll(r)
	stream, _ := io.ReadAll(l.member.machine.Published().Snapshot())
	if err != nil || !bytes.Equal(stored, stream) || len(f.names("values-")) > 0 {
		t.Errorf("%d bytes are stored for %d (error %v), beside %q", len(stored), len(stream), err, f.names("values-"))
	}
}

// withWholeSnapshot is a member that does not run, and whose snapshot has all values whole, as one
// that an earlier build has received.
func withWholeSnapshot(t *testing.T, known format.Version) *testMember {
	c := newSeats(t, 1, func(c *core.Config) { c.Limits.ValuesFrom = 1 << 20 })
	s := c.testMember(1)
	s.known = known
	s.open()
	c.leader()
	c.until("the version is raised", func() bool { return s.member.machine.Format() == known })
	s.putLarge(0, largeKeys)
	s.save()
	s.kill()
	s.known = 0
	smallFiles(&c.config)
	c.config.Limits.ValueMemory = 4000
	return s
}

func TestOpen_ReplacesASnapshotWithWholeValues(t *testing.T) {
	for _, known := range []format.Version{format.MemberDir, format.Newest} {
		s := withWholeSnapshot(t, known)
		before := s.saves()
		for range 5 {
			s.reopened()
			s.c.run(3 * time.Second)
			if snap, files := s.bytesOf("snap-"), s.bytesOf("values-"); snap > 20_000 || files > largeKeys*1100 {
				t.Fatalf("format %d: the snapshot takes %d bytes, and the files %d", known, snap, files)
			}
		}
		if n := s.saves() - before; n != 1 {
			t.Errorf("format %d: %d snapshots were taken", known, n)
		}
		s.checkSnapshots()
	}
}

// Each start ends before its snapshot is there.
func TestOpen_ACrashLoopDoesNotFillTheDisk(t *testing.T) {
	s := withWholeSnapshot(t, format.Newest)
	s.refused = port.ErrNoSpace
	for range 5 {
		s.reopened()
		s.c.run(10 * work)
	}
	if files := s.bytesOf("values-"); files > largeKeys*1100 {
		t.Errorf("the files take %d bytes", files)
	}
}

func TestOpen_NeedsNoRoomForValues(t *testing.T) {
	mark.Named("startup finds no disk space for values, and keeps them in memory").Expect(t)
	s := withWholeSnapshot(t, format.Newest)
	s.valuesMost = 50_000
	s.open()
	s.c.leader().apply(putValue("small", "v"))
	if _, err := s.member.machine.Published().ScanHistoryHash(); err != nil {
		t.Error(err)
	}
	s.valuesMost = 0
	s.c.until("there is an own snapshot", func() bool { return s.bytesOf("snap-") < 20_000 })
	s.checkSnapshots()
}

// A sync that fails for want of room is no full disk that passes: values may be lost.
func TestValueFiles_NoRoomInASyncEndsTheMember(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.Limits.ValueMemory = 1 })
	s := c.leader().raised()
	s.unsynced = port.ErrNoSpace
	s.apply(putValue("k", incompressible(1, 1<<20+1)))
	if c.run(time.Second); s.failed == nil {
		t.Error("the member goes on")
	}
}

// The old state is in memory until the new one takes its place. So small values of the new one go
// to files, though it would have room for them by itself.
func TestIntake_HasWhatIsLeftOfTheBudget(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const keys, size = 3000, 90
	l, f := laggingAfter(t, format.Newest, func(f *testMember) {
		f.c.config.Limits.SmallFrom = size
		f.kill()
		f.open()
		for i := range keys {
			f.propose(putValue(fmt.Sprint("small", i), incompressible(i, size)))
			f.c.run(hop)
		}
	})
	memory := f.member.machine.Memory()
	f.member.ports.Budget = func() int64 { return memory * 5 / 4 }
	f.c.run(time.Second)
	f.cut = false
	l.c.until("the follower is level", level(l, f))
	if more := f.member.machine.ExternalValues() - l.member.machine.ExternalValues(); more < keys*size/2 {
		t.Errorf("%d bytes of small values have left the memory", more)
	}
}

func TestIntake_WaitsForMemory(t *testing.T) {
	l, f := lagging(t, format.Newest)
	old := f.member.machine.Memory()
	f.member.ports.CheckSnapshotMemory = func(bytes int64) error {
		if bytes > old+old/2 {
			return errors.New("give it more")
		}
		return nil
	}
	f.cut = false
	f.lines = nil // it has warned that it had no leader
	l.c.run(5 * time.Second)
	warnings := slices.DeleteFunc(slices.Clone(f.lines[port.Warn]), func(line string) bool {
		return strings.HasPrefix(line, "this member is unhealthy")
	})
	if level(l, f)() || f.failed != nil || len(warnings) != 1 {
		t.Fatalf("level: %v; it fails with %v, and warns %q", level(l, f)(), f.failed, f.lines[port.Warn])
	}
	f.member.ports.CheckSnapshotMemory = func(int64) error { return nil }
	l.c.until("the follower is level", level(l, f))
}

func TestIntake_ANearlyEmptyMemberTakesAStateThatMayFit(t *testing.T) {
	l, f := lagging(t, format.Newest)
	old := f.member.machine.Memory()
	doubted := false
	f.member.ports.CheckSnapshotMemory = func(bytes int64) error {
		if bytes < 9*old {
			return nil
		}
		doubted = true
		return space.ErrMayNotFit
	}
	f.cut = false
	l.c.until("the follower is level", level(l, f))
	if !doubted || f.failed != nil {
		t.Errorf("doubted: %v; the follower fails with %v", doubted, f.failed)
	}
}

// holdOneState leaves a process too little memory for a second state.
func (s *testMember) holdOneState() {
	old := s.member.machine.Memory()
	s.member.ports.CheckSnapshotMemory = func(bytes int64) error {
		if bytes > old+old/2 {
			return space.ErrMayNotFit
		}
		return nil
	}
}

func (s *testMember) isSpooling() bool { return snapshot.Unfinished(s.disk) > 0 }

func TestSpool_CatchesUpWithOneRestart(t *testing.T) {
	mark.Named("a snapshot that does not fit beside the old state is spooled").Expect(t)
	l, f := lagging(t, format.Newest)
	f.holdOneState()
	f.cut = false
	l.c.run(15 * time.Second)
	if !errors.Is(f.failed, core.ErrReopen) {
		t.Fatalf("the follower fails with %v, and warns %q", f.failed, f.lines[port.Warn])
	}
	l.apply(put("later", 0)) // so the leader's next snapshot is not obsolete
	f.failed = nil
	f.reopened()
	f.holdOneState()
	l.c.run(time.Minute)
	if f.failed != nil || f.member.machine.StateHash() != l.member.machine.StateHash() {
		t.Fatalf("level: %v; it fails with %v", level(l, f)(), f.failed)
	}
	if size := f.bytesOf("snap-"); size > 2*l.bytesOf("snap-") {
		t.Errorf("its snapshots still have %d bytes", size)
	}
	f.checkSnapshots()
}

func TestSpool_KeepsTheOldStateIfTheNewOneCannotFit(t *testing.T) {
	l, f := lagging(t, format.Newest)
	oldHash := f.member.machine.StateHash()
	limit := f.member.machine.Memory() * 2
	for i := range limit/1000 + 1 {
		l.apply(put(fmt.Sprintf("%01000d", i), 0)) // keys always stay in memory
	}
	f.member.ports.CheckSnapshotMemory = func(bytes int64) error {
		if bytes > limit {
			return errors.New("give it more")
		}
		return nil
	}
	f.cut = false
	l.c.run(time.Minute)
	if f.failed != nil || f.member.machine.StateHash() != oldHash {
		t.Fatalf("the follower has dropped its state: %v", f.failed)
	}
	limit *= 1000
	l.c.run(time.Minute)
	l.c.until("the follower is level", level(l, f))
}

func TestSpool_AnInterruptionKeepsTheOldState(t *testing.T) {
	for _, crash := range []bool{false, true} {
		l, f := lagging(t, format.Newest)
		old := f.member.machine.StateHash()
		f.holdOneState()
		f.cut = false
		l.c.run(9 * time.Second)
		l.c.until("the spool begins", f.isSpooling)
		f.cut = true
		if crash {
			f.reopened()
		}
		l.c.run(time.Minute)
		if f.failed != nil || f.isSpooling() || f.member.machine.StateHash() != old {
			t.Errorf("crash %v: error %v, files %q", crash, f.failed, f.names("snap-"))
		}
		f.checkSnapshots()
	}
}
