package http2

import (
	"slices"
	"strings"
	"testing"

	xhttp2 "golang.org/x/net/http2"
)

// begun returns a client with so many requests under way, and their streams.
func begun(t *testing.T, config Config, n int) (*peer, []Stream) {
	p := newPeer(t, config)
	var all []Stream
	for i := range n {
		p.request(uint32(2*i+1), true)
	}
	p.exchange()
	for _, e := range p.in.Events {
		all = append(all, e.Stream)
	}
	return p, all
}

func (p *peer) expectAnswer(want string) {
	p.Helper()
	if got := p.answered(); got != want {
		p.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestData_StreamsTakeTurns(t *testing.T) {
	p, s := begun(t, Config{}, 2)
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1 << 20})
	p.exchange()
	p.c.Data(s[0], false, make([]byte, defaultWindow))
	p.expectAnswer("data 1 16384; data 1 16384; data 1 16384; data 1 16383")
	for _, s := range s {
		if p.c.Data(s, false, make([]byte, 20_000)) {
			t.Error("the window is shut")
		}
		p.c.Headers(s, AppendField(nil, "sum", "1"), true)
	}
	p.expectAnswer("")
	p.WriteWindowUpdate(0, 1<<20)
	p.expect("> data 1 16384; data 3 16384; data 1 3616; headers 1 sum=1 end; data 3 3616; headers 3 sum=1 end")
}

func TestData_WritableNamesTheStreamsThatMayGoOn(t *testing.T) {
	p, s := begun(t, Config{}, 3)
	if !p.c.Data(s[0], false, make([]byte, defaultWindow)) {
		t.Error("the window had room")
	}
	for _, s := range s {
		p.c.Data(s, false, []byte("abc"))
	}
	p.c.Data(s[2], true)
	if w := p.c.Writable(); len(w) != 0 {
		t.Error(w)
	}
	p.answered()
	p.WriteWindowUpdate(0, 1000)
	p.expect("> data 3 3; data 5 3 end")
	if w := p.c.Writable(); !slices.Equal(w, s[1:2]) {
		t.Errorf("the first waits for its own window, the last has ended: %v", w)
	}
	p.WriteWindowUpdate(1, 2)
	p.expect("> data 1 2")
	p.WriteWindowUpdate(1, 2)
	p.expect("> data 1 1")
	if w := p.c.Writable(); !slices.Equal(w, s[:1]) {
		t.Error(w)
	}
}

func TestData_WaitsForTheWriter(t *testing.T) {
	p, s := begun(t, Config{MaxOutput: 30_000}, 1)
	p.c.Data(s[0], false, make([]byte, 30_000))
	if p.c.Data(s[0], false, make([]byte, 5)) || p.c.Full() {
		t.Error("data must wait, and the reader must not")
	}
	p.c.Output(nil)
	if w := p.c.Writable(); !slices.Equal(w, s) {
		t.Error(w)
	}
}

func TestData_AStreamIsNotWritableWhileMoreOfItWaits(t *testing.T) {
	p, s := begun(t, Config{}, 1)
	p.c.Data(s[0], false, make([]byte, defaultWindow+10))
	p.WriteWindowUpdate(0, 10)
	p.WriteWindowUpdate(1, 10)
	p.exchange()
	p.c.Data(s[0], false, []byte("more"))
	p.expectRoom(s[0], 0, false)
}

func TestData_ShrinkingWindows(t *testing.T) {
	p, s := begun(t, Config{}, 1)
	p.c.Data(s[0], true, make([]byte, defaultWindow+10))
	p.answered()
	window := func(n uint32) {
		p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: n})
	}
	window(0) // that of the stream is -65535 then
	p.WriteWindowUpdate(0, 100)
	p.WriteWindowUpdate(1, defaultWindow)
	p.expect("> settings ack")
	window(7)
	p.expect("> settings ack; data 1 7")
	p.WriteWindowUpdate(1, 7)
	p.expect("> data 1 3 end")
}

func TestData_AnswersToNobody(t *testing.T) {
	p, s := begun(t, Config{}, 2)
	p.c.Data(s[0], false, make([]byte, defaultWindow+10))
	p.answered()
	p.WriteRSTStream(1, xhttp2.ErrCodeCancel)
	p.expect("aborted 1 CANCEL")
	if p.c.out.queuedBytes != 0 || p.c.AwaitsResponse(s[0]) || !p.c.AwaitsResponse(s[1]) {
		t.Errorf("%d bytes wait for nobody", p.c.out.queuedBytes)
	}
	p.c.Headers(s[0], nil, false)
	p.c.Data(s[0], true, []byte("x"))
	p.request(5, true)
	p.expect("begin 5 POST /a end")
	if now := p.in.Events[0].Stream; now.Slot != s[0].Slot {
		t.Errorf("the slot is not used again: %v", now)
	}
	p.c.Headers(s[0], nil, true) // late, and not for the request that has the slot
	p.expectAnswer("")
}

func TestHeaders_LargeOnesAreCut(t *testing.T) {
	p, s := begun(t, Config{}, 1)
	p.c.Headers(s[0], AppendField(nil, "a", strings.Repeat("x", 40_000)), true)
	p.expectAnswer("headers 1 of 16384 end; continuation 1 of 16384; continuation 1 of 7239")
}

func TestHeaders_ASmallerTableIsAcknowledged(t *testing.T) {
	p, s := begun(t, Config{}, 2)
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingHeaderTableSize, Val: 100})
	p.exchange()
	p.c.Headers(s[0], grpcTail, true)
	p.c.Headers(s[1], grpcTail, true)
	out := string(p.c.Output(nil))
	if first := out[frameHeaderLen]; first != 0x20 || strings.Count(out, string(grpcTail)) != 2 {
		t.Errorf("%q", out)
	}
}

// send has the client send so many pieces of a body, which nobody consumes.
func (p *peer) send(id uint32, pieces int) {
	for range pieces {
		p.WriteData(id, false, make([]byte, 16_000))
	}
	p.c.Receive(p.now, p.Sent(), &p.in)
}

func TestConsumed_OpensTheWindowOfTheStream(t *testing.T) {
	p := newPeer(t, Config{StreamWindow: defaultWindow, ConnWindow: 100_000})
	p.request(1, false)
	p.request(3, false)
	p.exchange()
	p.send(1, 4)
	p.expectAnswer("window 0 +64000")
	for _, e := range p.in.Events {
		p.c.Consumed(e.Stream, len(e.Data))
	}
	p.expectAnswer("window 1 +48000")
	p.send(3, 5)
	p.expectAnswer("window 0 +64000; reset 3 FLOW_CONTROL_ERROR")
}

// Bodies that nobody consumes hold up no others, up to a bound.
func TestConsumed_OpensTheConnectionsWindowAtItsBound(t *testing.T) {
	p := newPeer(t, Config{StreamWindow: defaultWindow, ConnWindow: 128_000})
	for id := uint32(1); id < 40; id += 2 {
		p.request(id, false)
	}
	p.exchange()
	for id := uint32(1); id < 32; id += 2 {
		if p.send(id, 4); id < 28 {
			p.expectAnswer("window 0 +64000")
		}
	}
	p.expectAnswer("")
	p.c.Consumed(Stream{ID: 1}, 100)
	p.expectAnswer("window 0 +100")
	p.send(33, 1)
	p.expectAnswer("goaway 39 FLOW_CONTROL_ERROR")
}
