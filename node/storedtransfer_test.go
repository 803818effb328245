package node

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
)

// withHistory returns a leader whose old versions are deltas, and an isolated follower that needs
// a snapshot.
func withHistory(t *testing.T) (c *cluster, l, f *testMember) {
	c = newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.ChunkBytes = 512
		c.QuotaBytes = 1 << 20
		c.Limits.ValuesFrom = 1000
		c.Limits.ValueMemory = 20 << 10
	})
	l, f = c.elect(1), c.testMember(3)
	c.until("the format upgrade", func() bool { return l.member.machine.Format() == format.Newest })
	f.cut = true
	for key := range 30 {
		noise := noiseOf(key, 1000)
		for version := range 10 {
			l.apply(putValue(fmt.Sprint("node", key), fmt.Sprintf("%s%s%d", noise, noise, version)))
			c.run(tick)
		}
	}
	l.outpace()
	l.turn(l.member.storage.Defragment) // releases the WAL
	c.run(time.Second)
	return c, l, f
}

func (s *testMember) wantHistoryOf(l *testMember) {
	s.c.t.Helper()
	want, _ := l.member.machine.Published().ScanHistoryHash()
	if got, err := s.member.machine.Published().ScanHistoryHash(); err != nil || got != want {
		s.c.t.Errorf("the history hash is %x (%v), want %x", got, err, want)
	}
}

func TestTransfers_ValuesTravelAsStored(t *testing.T) {
	mark.Named("a value arrives from the leader as a delta").Expect(t)
	c, l, f := withHistory(t)
	f.cut = false
	c.until("the follower is level", level(l, f))
	want := l.member.machine.ValuesInFiles()
	if got := f.member.machine.ValuesInFiles(); got != want {
		t.Errorf("the follower stores %d bytes of values, and the leader %d", got, want)
	}
	f.wantHistoryOf(l)
	f.kill()
	f.open()
	c.until("the follower is level again", level(l, f))
	f.wantHistoryOf(l)
}

// stallTransfer isolates the follower in the middle of its snapshot. It counts later chunk bytes.
func (s *testMember) stallTransfer(l *testMember) (bytes *int) {
	s.cut = false
	s.c.until("the middle of the transfer", func() bool {
		return l.member.storage.Transfers().Sender().Acknowledged(s.id) > 60
	})
	bytes = new(int)
	s.c.lose = func(from, to port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindChunk {
			*bytes += len(payload)
		}
		return from == s.id || to == s.id
	}
	return bytes
}

func TestTransfers_ContinueAfterAPause(t *testing.T) {
	c, l, f := withHistory(t)
	first := l.member.machine.Revision()
	bytes := f.stallTransfer(l)
	l.writeAndCompact(1 << 20)
	c.run(30 * time.Second)
	v := l.member.machine.Published()
	if size, _ := v.Sizes(); size < c.config.QuotaBytes || v.QuotaBytes() > c.config.QuotaBytes/2 {
		t.Errorf("%d of %d stored bytes count towards the quota", v.QuotaBytes(), size)
	}
	progress := l.member.Status().Transfers
	if len(progress) != 1 || progress[0].Percent == 0 || progress[0].Remaining == 0 {
		t.Errorf("the progress is %v", progress)
	}
	if window := 16 * c.config.ChunkBytes; *bytes > 3*window {
		t.Errorf("%d bytes were sent to the silent follower", *bytes)
	}
	c.lose = nil
	c.until("a snapshot is installed", func() bool { return f.member.machine.Revision() >= first })
	if got := f.member.machine.Revision(); got != first {
		t.Errorf("the transfer of revision %d began again at %d", first, got)
	}
	c.until("the follower is level", level(l, f))
	f.wantHistoryOf(l)
}

// writeAndCompact writes so many bytes, and compacts them.
func (s *testMember) writeAndCompact(bytes int) {
	const valueBytes = 32 << 10
	for range bytes / valueBytes {
		s.apply(putValue("churn", string(make([]byte, valueBytes))))
		s.compactsAll()
	}
}

func TestTransfers_AStalledFollowerReleasesTheView(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for written, wait := range map[int]time.Duration{
		1 << 20: 2 * time.Minute,
		3 << 20: 0, // the leader needs the space
	} {
		c, l, f := withHistory(t)
		f.stallTransfer(l)
		l.writeAndCompact(written)
		c.run(wait + 2*time.Second)
		if pinned := l.member.machine.Published().PinnedBytes(); pinned != 0 {
			t.Errorf("%d bytes are pinned after %v", pinned, wait)
		}
	}
}

func noiseOf(seed, size int) string {
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(noise)
	return string(noise)
}

func needingSnapshot(t *testing.T) (c *cluster, l, f *testMember) {
	c = newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.ChunkBytes = 512
	})
	l, f = c.elect(1).raised(), c.testMember(3)
	f.cut = true
	for i := range 150 {
		l.apply(putValue(fmt.Sprint("a", i), noiseOf(i, 900)))
	}
	l.outpace()
	l.turn(l.member.storage.Defragment)
	c.run(time.Second)
	return c, l, f
}

func TestTransfers_ADamagedChunkIsRetried(t *testing.T) {
	for _, sequence := range []byte{16, 20} { // compressed, and not
		t.Run(fmt.Sprint(sequence), func(t *testing.T) {
			c, l, f := needingSnapshot(t)
			c.delay(f.id, 200*time.Millisecond) // a fast link gets no compressed chunk
			flipped := false
			c.lose = func(_, _ port.MemberID, p []byte) bool {
				if !flipped && wire.Kind(p) == wire.KindChunk && len(p) > 300 && p[9] >= sequence &&
					(p[18] == 0) == (sequence == 20) {
					p[200] ^= 1
					flipped = true
				}
				return false
			}
			f.cut = false
			c.run(30 * time.Second)
			if err := f.member.Status().Failed; !flipped || err != nil || !level(l, f)() {
				t.Errorf("flipped %t: %v", flipped, err)
			}
		})
	}
}
