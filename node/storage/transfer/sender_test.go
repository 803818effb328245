package transfer

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// What ends a transfer may come before the lane has read what it was asked for. The state is given
// back when it has, and nothing else follows.
func TestSender_TheLaneIsLate(t *testing.T) {
	m, newer := state(t, 7, 300), state(t, 8, 300)
	for what, end := range map[string]func(*leader){
		"stopped":  func(l *leader) { l.Stop() },
		"replaced": func(l *leader) { l.start(newer, 3) },
		"refused": func(l *leader) {
			if err := l.HandleAck(followerID, ack{stream: l.outgoing[0].stream, state: ackRejected}.encode()); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for _, begun := range []time.Duration{0, 120 * time.Millisecond} { // at the first read, and at a later one
			w := newPair(t, 1)
			w.leader.lane.SetWait(50 * time.Millisecond)
			s := w.leader.start(m, 3)
			w.run(begun)
			if old := w.leader.outgoing[0]; !old.reading || (old.base > 0) != (begun > 0) {
				t.Fatalf("%s after %v: reading: %v, %d chunks are answered", what, begun, old.reading, old.base)
			}
			stream := w.leader.outgoing[0].stream
			end(w.leader)
			if s.closed != 0 {
				t.Errorf("%s after %v: the state is given back while it is being read", what, begun)
			}
			w.seen = func(_ port.MemberID, payload []byte) {
				if c, err := decodeChunk(payload); payload[0] == KindChunk && err == nil && c.stream == stream {
					t.Errorf("%s after %v: chunk %d is sent all the same", what, begun, c.sequence)
				}
			}
			w.run(time.Minute)
			if s.closed != 1 {
				t.Errorf("%s after %v: the state was given back %d times", what, begun, s.closed)
			}
			want := map[string][]bool{"replaced": {true}, "refused": {false}}[what]
			if !slices.Equal(w.leader.ends, want) {
				t.Errorf("%s after %v: the leader heard %v, want %v", what, begun, w.leader.ends, want)
			}
		}
	}
}

// Where no read is under way, the state is given back at once.
func TestSender_StopGivesAllBack(t *testing.T) {
	w := newPair(t, 1)
	s := w.leader.start(state(t, 7, 300), 3)
	w.run(500 * time.Microsecond) // the first chunk is under way, and as much is read as may be
	w.leader.Stop()
	if s.closed != 1 {
		t.Error("the state is not given back")
	}
	w.run(time.Minute)
	if len(w.leader.ends) != 0 || s.closed != 1 {
		t.Errorf("the leader heard %v, and gave the state back %d times", w.leader.ends, s.closed)
	}
}

// A state that can't be read ends the transfer, not the member. Only io.EOF is the end of a state.
func TestSender_AStateThatCannotBeRead(t *testing.T) {
	for _, cause := range []error{errors.New("a disk of glass"), io.ErrUnexpectedEOF} {
		for _, compress := range []bool{false, true} {
			for _, begun := range []time.Duration{0, 15 * time.Millisecond} {
				w := newPair(t, 1)
				w.leader.compress = compress
				w.leader.lane.SetWait(time.Millisecond)
				w.follower.lane.SetWait(5 * time.Millisecond)
				m := state(t, 7, 300)
				s := w.leader.start(m, 3)
				w.run(begun)
				s.err = cause
				w.run(time.Second)
				w.leader.ended(s, false)
				if len(w.warnings) != 1 || !strings.Contains(w.warnings[0], cause.Error()) {
					t.Errorf("it is logged as %q", w.warnings)
				}
				if len(w.follower.arrived) > 0 || w.follower.failed != nil {
					t.Errorf("%d snapshots arrived, failed: %v", len(w.follower.arrived), w.follower.failed)
				}
				if !w.leader.Paused() {
					t.Error("the next one may begin at once")
				}
				if w.run(readBackoff); w.leader.Paused() {
					t.Error("no other one may ever begin")
				}
				w.leader.ends = nil
				w.leader.ended(w.leader.arrives(m), true)
			}
		}
	}
}

// arrives sends a state and waits until it has arrived.
func (l *leader) arrives(m *statemachine.Machine) *sent {
	l.t.Helper()
	s := l.start(m, 3)
	l.run(time.Minute)
	return s
}

// A reader that yields nothing, and no error, does not keep the lane for ever.
func TestFill_AReaderWithoutProgress(t *testing.T) {
	if n, err := fill(barren{}, make([]byte, 10)); n != 0 || err != io.ErrNoProgress {
		t.Errorf("%d bytes, error %v", n, err)
	}
}

type barren struct{}

func (barren) Read([]byte) (int, error) { return 0, nil }

// The follower never waits for this member's disk, as long as that reads a window in the time that
// the follower takes for one: whatever an answer makes room for leaves with the answer.
func TestSender_ReadsAheadOfTheWindow(t *testing.T) {
	for _, compress := range []bool{false, true} {
		w := newPair(t, 1)
		w.leader.compress = compress
		w.leader.lane.SetWait(4 * time.Millisecond)
		w.follower.lane.SetWait(5 * time.Millisecond)
		if compress { // a window stands for twice as much then, and takes two pieces of work
			w.leader.lane.SetWait(2 * time.Millisecond)
		}
		w.leader.start(state(t, 7, 3000), 3)
		w.run(20 * time.Millisecond)
		o, full := w.leader.outgoing[0], 0
		for len(w.leader.outgoing) > 0 && !o.eof {
			if len(o.unacked) != w.leader.options.Window {
				t.Fatalf("compressed: %v; at chunk %d, %d chunks are under way", compress, o.base, len(o.unacked))
			}
			full++
			w.run(time.Millisecond / 2)
		}
		if full < 50 {
			t.Errorf("compressed: %v; the window was looked at %d times: that proves nothing", compress, full)
		}
	}
}

// While the state is being read nobody waits for the follower: it is not given up, and nothing is
// sent again.
func TestSender_ASlowDiskIsNoSilentFollower(t *testing.T) {
	w := newPair(t, 1)
	chunks := 0
	w.seen = func(from port.MemberID, payload []byte) {
		if from == leaderID {
			chunks++
		}
	}
	w.leader.lane.SetWait((GiveUpTicks + 20) * tick)
	s := w.leader.start(state(t, 7, 40), 3)
	// Of the next reads. For longer the follower would not wait.
	w.leader.lane.SetWait((GiveUpTicks - 5) * tick)
	w.run(10 * GiveUpTicks * tick)
	w.leader.ended(s, true)
	if most := 12; chunks > most {
		t.Errorf("%d chunks were sent, want %d at most", chunks, most)
	}
}

// A follower of an older build reads a stream that has no trace of what came later. Others are sent
// the same state in fewer bytes.
func TestSender_CompressesForWhomReadsIt(t *testing.T) {
	m := state(t, 7, 300)
	whole, err := io.ReadAll(m.Published().Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, compress := range []bool{false, true} {
		w := newPair(t, 1)
		var stream, content []byte
		unpacker := newDecompressor()
		w.seen = func(from port.MemberID, payload []byte) {
			if from != leaderID {
				return
			}
			c, err := decodeChunk(payload)
			if err != nil {
				t.Fatal(err)
			}
			if last := payload[13] == 1; !compress && (payload[13] > 1 || last != c.last) { // as older builds look at it
				t.Errorf("chunk %d has flags %x", c.sequence, payload[13])
			}
			if c.compressed != (compress && c.sequence == 0) {
				t.Errorf("compressed: %v, and chunk %d says %v", compress, c.sequence, c.compressed)
			}
			stream = append(stream, c.data...)
			if compress {
				if c.data, err = unpacker.decompress(c.data); err != nil {
					t.Fatal(err)
				}
			}
			content = append(content, c.data...)
		}
		w.leader.compress = compress
		w.leader.ended(w.leader.arrives(m), true)
		if !bytes.Equal(content, whole) {
			t.Errorf("compressed: %v; the chunks hold another state", compress)
		}
		if !compress && len(stream) != len(whole) || compress && len(stream) > len(whole)*3/4 {
			t.Errorf("compressed: %v; %d bytes were sent of a state of %d", compress, len(stream), len(whole))
		}
	}
}

// A follower whose disk hangs keeps responding. It must not pin the leader's state for good, as no
// compaction frees any space meanwhile. Once it works again, the next attempt succeeds.
func TestSender_AHungFollowerPinsNoState(t *testing.T) {
	for keys, within := range map[int]time.Duration{3: tick, 3000: (stuckTicks + 2) * tick} {
		w := newPair(t, 1)
		w.follower.busy = true
		s := w.leader.start(state(t, 7, keys), 3)
		w.run(within)
		if s.closed != 1 {
			t.Errorf("a state of %d keys is released %d times after %v", keys, s.closed, within)
		}
		w.leader.ends = nil
		s = w.leader.start(state(t, 8, keys), 3)
		w.run(tick)
		w.follower.busy = false
		w.run(time.Minute)
		w.leader.ended(s, true)
	}
}
