package transfer

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

func TestTransfer_CompressesOnlyForASlowLink(t *testing.T) {
	for _, c := range []struct {
		delay                     time.Duration
		stored, plain, compressed bool
	}{
		{delay: time.Millisecond, stored: true, plain: true},
		{delay: 100 * time.Millisecond, stored: true, plain: true, compressed: true},
		{delay: time.Millisecond, compressed: true}, // an older follower reads nothing else
	} {
		w := newPair(t, 1)
		w.world.Net().SetConditions(world.LinkConditions{MinDelay: c.delay, MaxDelay: c.delay})
		w.leader.compress = true
		w.leader.stored = c.stored
		var plain, compressed bool
		w.seen = func(from port.MemberID, payload []byte) {
			if chunk, err := decodeChunk(payload); from == leaderID && err == nil {
				plain = plain || chunk.data[0] == uncompressedTag
				compressed = compressed || chunk.data[0] != uncompressedTag
			}
		}
		m := state(t, 7, 1000)
		w.leader.start(m, 3)
		w.run(time.Minute)
		if plain != c.plain || compressed != c.compressed {
			t.Errorf("%+v: plain chunks: %v, compressed ones: %v", c, plain, compressed)
		}
		if w.follower.machine.StateHash() != m.StateHash() {
			t.Errorf("%+v: the follower has another state", c)
		}
	}
}

// The bound on disk reads ends chunks early. Counted as full, they would make this link seem fast.
func TestTransfer_JudgesALinkByTheBytesOfShortChunks(t *testing.T) {
	const delay = 50 * time.Millisecond
	w := newPair(t, 1)
	w.world.Net().SetConditions(world.LinkConditions{MinDelay: delay, MaxDelay: delay})
	w.leader.options.ChunkBytes = 1 << 20
	w.leader.options.Window = 4
	w.leader.compress, w.leader.stored, w.leader.onDisk = true, true, true
	var compressed bool
	w.seen = func(from port.MemberID, payload []byte) {
		if chunk, err := decodeChunk(payload); from == leaderID && err == nil {
			compressed = compressed || chunk.data[0] != uncompressedTag
		}
	}
	m := state(t, 7, 50_000)
	w.leader.start(m, 3)
	w.run(time.Minute)
	if !compressed || w.follower.machine.StateHash() != m.StateHash() {
		t.Errorf("compressed chunks: %v; the leader heard %v", compressed, w.leader.ends)
	}
}

func TestIsFast_GoesByTheAverageRate(t *testing.T) {
	const gigabit, tenthOfIt = 125_000_000, 12_500_000 // bytes per second
	if !isFast(60*gigabit, time.Minute) || isFast(2*tenthOfIt, 2*time.Second) {
		t.Error("1 Gbit/s must count as fast, and 100 Mbit/s as slow")
	}
}
