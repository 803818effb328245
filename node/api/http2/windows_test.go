package http2

import (
	"bytes"
	"slices"
	"testing"

	xhttp2 "golang.org/x/net/http2"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/node/api/http2/frametest"
)

// windowClient gives little room, takes it away again, and holds the server to what it has given.
type windowClient struct {
	*peer
	all     int            // room on all streams
	first   int            // room on a new stream
	waiting []uint32       // values of first that the server has not acknowledged
	room    map[uint32]int // on each stream
	got     map[uint32][]byte
	ended   map[uint32]bool
}

func (w *windowClient) read(t *rapid.T, out []byte) {
	frametest.Each(t, out, func(f xhttp2.Frame) {
		id := f.Header().StreamID
		switch f := f.(type) {
		case *xhttp2.SettingsFrame:
			for id := range w.room {
				w.room[id] += int(w.waiting[0]) - w.first
			}
			w.first, w.waiting = int(w.waiting[0]), w.waiting[1:]
		case *xhttp2.DataFrame:
			n := len(f.Data())
			w.all -= n
			w.room[id] -= n
			if n > 0 && (w.all < 0 || w.room[id] < 0) || w.ended[id] {
				t.Fatalf("%d bytes on stream %d leave a room of %d and %d; ended: %v",
					n, id, w.room[id], w.all, w.ended[id])
			}
			w.got[id] = append(w.got[id], f.Data()...)
			w.ended[id] = f.StreamEnded()
		case *xhttp2.HeadersFrame:
			w.ended[id] = f.StreamEnded()
		default:
			t.Fatalf("%v", f)
		}
	})
}

func TestData_ArrivesWholeAndWithinTheWindows(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		p, streams := begun(t, Config{MaxOutput: 20_000}, 3)
		w := &windowClient{peer: p, all: defaultWindow, first: defaultWindow,
			room: map[uint32]int{}, got: map[uint32][]byte{}, ended: map[uint32]bool{}}
		sent, ended := map[uint32][]byte{}, map[uint32]bool{}
		for _, s := range streams {
			w.room[s.ID] = defaultWindow
		}
		some := rapid.SampledFrom([]int{0, 1, 2, 100, 10_000, 40_000})
		grow := func(s Stream, n int) {
			if n > 0 && !w.ended[s.ID] {
				p.WriteWindowUpdate(s.ID, uint32(n))
				w.room[s.ID] += n
			}
		}
		step := func() {
			s := rapid.SampledFrom(streams).Draw(rt, "stream")
			n := some.Draw(rt, "size")
			switch rapid.IntRange(0, 7).Draw(rt, "step") {
			case 0, 1:
				if ended[s.ID] {
					return
				}
				data := bytes.Repeat([]byte{byte(len(sent[s.ID])), 'x', byte(n)}, n)
				ended[s.ID] = rapid.IntRange(0, 5).Draw(rt, "end") == 0
				sent[s.ID] = append(sent[s.ID], data...)
				p.c.Data(s, ended[s.ID], data[:n], data[n:])
			case 2:
				if !ended[s.ID] && rapid.Bool().Draw(rt, "trailers") {
					ended[s.ID] = true
					p.c.Headers(s, grpcTail, true)
				}
			case 3:
				grow(s, n)
			case 4:
				if n > 0 {
					p.WriteWindowUpdate(0, uint32(n))
					w.all += n
				}
			case 5:
				p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: uint32(n)})
				w.waiting = append(w.waiting, uint32(n))
			case 6:
				w.read(rt, p.c.Output(nil))
			case 7:
				p.c.Await(s)
				if p.c.SendWindow(s) > 0 && !slices.Contains(p.c.Writable(), s) {
					rt.Errorf("stream %d has room, and nobody is told", s.ID)
				}
			}
			p.c.Receive(p.now, p.Sent(), &p.in)
			checkInvariants(rt, p.c)
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			step()
		}
		// All the rest comes once there is room.
		for _, s := range streams {
			if !ended[s.ID] {
				p.c.Data(s, true)
			}
			grow(s, 1<<25)
		}
		p.WriteWindowUpdate(0, 1<<25)
		w.all += 1 << 25
		p.c.Receive(p.now, p.Wire.Bytes(), &p.in)
		for p.c.Pending() > 0 {
			w.read(rt, p.c.Output(nil))
		}
		for _, s := range streams {
			if !w.ended[s.ID] || !bytes.Equal(w.got[s.ID], sent[s.ID]) {
				rt.Errorf("stream %d: %d bytes came of %d; ended: %v",
					s.ID, len(w.got[s.ID]), len(sent[s.ID]), w.ended[s.ID])
			}
		}
		if len(p.c.streams.open) != 0 || p.c.Err() != nil {
			rt.Errorf("%d requests are left: %v", len(p.c.streams.open), p.c.Err())
		}
	})
}
