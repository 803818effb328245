package http2

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
)

const tooMuch = "goaway %d ENHANCE_YOUR_CALM"

// flood repeats what do writes until the connection ends, and returns how often that was.
func flood(p *peer, limit int, do func(i int)) int {
	for i := range limit {
		do(i)
		if p.Wire.Len() > 32<<10 || i == limit-1 {
			p.exchange()
		}
		if p.c.Err() != nil {
			return i
		}
	}
	return limit
}

func TestLimits_FramesThatAskForNothing(t *testing.T) {
	floods := map[string]func(p *peer, i int){
		"PING":          func(p *peer, i int) { p.WritePing(false, [8]byte{}) },
		"SETTINGS":      func(p *peer, i int) { p.WriteSettings() },
		"PRIORITY":      func(p *peer, i int) { p.WritePriority(3, xhttp2.PriorityParam{}) },
		"WINDOW_UPDATE": func(p *peer, i int) { p.WriteWindowUpdate(0, 1) },
		"unknown":       func(p *peer, i int) { p.WriteRawFrame(99, 0, 0, nil) },
		"empty DATA":    func(p *peer, i int) { p.WriteData(1, false, nil) },
		"padding":       func(p *peer, i int) { p.WriteDataPadded(1, false, nil, []byte{0}) },
		"malformed":     func(p *peer, i int) { p.Headers(uint32(2*i+3), true, "a", "b") },
	}
	for name, do := range floods {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, Config{})
			p.request(1, false)
			p.exchange()
			if n := flood(p, 2*maxCostPerSecond, func(i int) { do(p, i) }); n > maxCostPerSecond+4000 {
				t.Errorf("%d frames were read", n)
			}
			if err := p.c.Err(); err == nil || !strings.Contains(err.Error(), "empty or control frames") {
				t.Error(err)
			}

			// The same over some time is what an idle client may do.
			p = newPeer(t, Config{})
			p.request(1, false)
			p.exchange()
			n := flood(p, 2*maxCostPerSecond, func(i int) { p.now += port.Instant(time.Millisecond); do(p, i) })
			if n != 2*maxCostPerSecond {
				t.Errorf("1,000 frames a second: %v", p.c.Err())
			}
		})
	}
}

// Updates and pings in return for data are no flood.
func TestLimits_AClientThatReadsMayAcknowledgeAll(t *testing.T) {
	p := newPeer(t, Config{})
	p.request(1, true)
	p.exchange()
	p.c.Headers(Stream{ID: 1}, nil, false)
	n := flood(p, 3*maxCostPerSecond, func(i int) {
		p.c.Data(Stream{ID: 1}, false, []byte("event"))
		p.WriteWindowUpdate(0, 5)
		p.WriteWindowUpdate(1, 5)
		p.WritePing(false, [8]byte{})
	})
	if n != 3*maxCostPerSecond {
		t.Errorf("after %d events: %v", n, p.c.Err())
	}
}

func TestLimits_ContinuationWithoutEnd(t *testing.T) {
	for name, piece := range map[string][]byte{
		"empty": nil,
		"byte":  []byte("v"),
		// Fields that are not kept, of which a byte of the block makes 60 of the list.
		"indexed": bytes.Repeat([]byte{0x90}, 1000),
		"literal": bytes.Repeat(AppendField(nil, "name", strings.Repeat("v", 90)), 10),
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, Config{MaxHeaderBytes: 100_000})
			var begin []byte
			if name == "byte" {
				begin = AppendField(nil, "name", strings.Repeat("v", 90_000))[:100]
			}
			p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, BlockFragment: begin})
			sent := 0
			flood(p, 1<<20, func(int) {
				sent += len(piece)
				p.WriteContinuation(1, false, piece)
				if n := len(p.c.block.splitFields); n > 100_000/32 {
					t.Fatalf("%d fields are kept", n)
				}
			})
			if p.c.Err() == nil || sent > 300_000 {
				t.Errorf("%d bytes were read: %v", sent, p.c.Err())
			}
		})
	}
}

// A header bomb is a large field in the client's table, which later ones name by a byte each.
func TestLimits_HeaderBomb(t *testing.T) {
	p := newPeer(t, Config{MaxHeaderBytes: 100_000})
	p.request(1, true, "bomb", strings.Repeat("x", 4000))
	b := append(p.Block(":method", "GET", ":scheme", "http", ":path", "/"),
		bytes.Repeat([]byte{0x80 | 62}, 10_000)...)
	p.exchange()
	for id := uint32(3); id < 200; id += 2 {
		p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: id, EndStream: true, EndHeaders: true,
			BlockFragment: b})
		want := fmt.Sprintf("> headers %d :status=431 end", id)
		if got := p.exchange(); got != want {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
	}
	p.request(201, true)
	if got := p.exchange(); got != "begin 201 POST /a end" {
		t.Errorf("a request after the bombs: %s", got)
	}
}

// For the client they are closed, however long their owner takes to end them.
func TestLimits_RequestsThatWereResetKeepNoOthersOut(t *testing.T) {
	const many = 15_000
	for _, limit := range []uint32{many, math.MaxUint32} {
		p, all := begun(t, Config{MaxStreams: limit}, many)
		for _, s := range all {
			p.WriteRSTStream(s.ID, xhttp2.ErrCodeCancel)
			p.request(s.ID+2*many, true)
		}
		if got := p.exchange(); strings.Count(got, "begin") != many || strings.Contains(got, ">") {
			t.Errorf("%d requests began: ...%s", strings.Count(got, "begin"), got[len(got)-100:])
		}
	}
}

func TestLimits_RequestsHaveABoundAllTheSame(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	p := newPeer(t, Config{MaxStreams: 10})
	n := flood(p, 2*maxAborted, func(i int) {
		p.request(uint32(2*i+1), true)
		p.WriteRSTStream(uint32(2*i+1), xhttp2.ErrCodeCancel)
	})
	if p.c.Open() != maxAborted+10 {
		t.Errorf("the work of %d requests is under way, of %d that were reset", p.c.Open(), n)
	}

	p, _ = begun(t, Config{MaxStreams: math.MaxUint32}, maxStreams)
	p.request(2*maxStreams+1, true)
	p.expect(fmt.Sprintf("> reset %d REFUSED_STREAM", 2*maxStreams+1))
}

// What a client sends for each of its requests is no flood, also where all of it comes at once.
func TestLimits_FramesThatBelongToRequests(t *testing.T) {
	const many = 3 * maxCostPerSecond / 2
	for name, do := range map[string]func(*peer, Stream){
		"both sides meet the deadline": func(p *peer, s Stream) {
			p.c.Abort(s, Cancel)
			p.WriteRSTStream(s.ID, xhttp2.ErrCodeCancel)
		},
		"the answer crosses the reset": func(p *peer, s Stream) {
			p.c.Headers(s, nil, true)
			p.WriteRSTStream(s.ID, xhttp2.ErrCodeCancel)
		},
		"each gets a window of its own": func(p *peer, s Stream) { p.WriteWindowUpdate(s.ID, 5) },
	} {
		p, all := begun(t, Config{MaxStreams: many}, many)
		p.now = p.now.Add(time.Minute)
		for _, s := range all {
			do(p, s)
		}
		if p.exchange(); p.c.Err() != nil {
			t.Errorf("%s: %v", name, p.c.Err())
		}
	}

	p := newPeer(t, Config{})
	p.request(1, false)
	p.exchange()
	p.c.Headers(Stream{ID: 1}, nil, true)
	if flood(p, many, func(int) { p.WriteData(1, false, []byte("message")) }) != many {
		t.Errorf("messages were under way when their stream ended: %v", p.c.Err())
	}
}

// Java reads a larger number as a negative one.
func TestLimits_NoBoundOfStreamsIsNoSetting(t *testing.T) {
	for limit, told := range map[uint32]bool{0: false, math.MaxInt32: true, math.MaxInt32 + 1: false, math.MaxUint32: false} {
		f, err := xhttp2.NewFramer(nil, bytes.NewReader(New(1, Config{MaxStreams: limit}).Output(nil))).ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if n, found := f.(*xhttp2.SettingsFrame).Value(xhttp2.SettingMaxConcurrentStreams); found != told || told && n != limit {
			t.Errorf("for %d the client is told %d", limit, n)
		}
	}
}

// memory returns how much the heap grows while do runs.
func memory(do func()) int {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	do()
	runtime.GC()
	runtime.ReadMemStats(&after)
	return int(after.HeapAlloc) - int(before.HeapAlloc)
}

func TestLimits_AClientThatNeverReads(t *testing.T) {
	config := Config{MaxOutput: 10_000, MaxQueuedBytes: 1 << 20}
	t.Run("pings", func(t *testing.T) {
		p := newPeer(t, config)
		for p.c.Err() == nil {
			p.now += port.Instant(time.Millisecond)
			p.WritePing(false, [8]byte{})
			p.c.Receive(p.now, p.Sent(), &p.in)
			if p.c.Full() != (p.c.Pending() >= 160_000) {
				t.Fatalf("%d bytes wait; full: %v", p.c.Pending(), p.c.Full())
			}
			if p.c.Pending() > config.MaxOutput+config.MaxQueuedBytes+100 {
				t.Fatalf("%d bytes wait", p.c.Pending())
			}
		}
		if got := p.answered(); got != "goaway 0 ENHANCE_YOUR_CALM" {
			t.Error(got)
		}
	})
	t.Run("answers", func(t *testing.T) {
		p := newPeer(t, config)
		p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: maxWindow})
		p.WriteWindowUpdate(0, maxWindow-defaultWindow)
		answer := make([]byte, 100_000)
		grown := memory(func() {
			for i := range 500 {
				p.request(uint32(2*i+1), true)
				p.c.Receive(p.now, p.Sent(), &p.in)
				if len(p.in.Events) == 0 {
					continue
				}
				s := p.in.Events[0].Stream
				p.c.Headers(s, grpcHead, false)
				p.c.Data(s, false, answer)
				p.c.Headers(s, grpcTail, true)
			}
		})
		if p.c.Full() || grown > 3<<20 {
			t.Errorf("%d bytes are held; full: %v", grown, p.c.Full())
		}
		if n := len(p.c.out.writable); n > 100 {
			t.Errorf("%d streams are listed as writable that have ended", n)
		}
		if got := p.answered(); !strings.Contains(got, "REFUSED_STREAM") {
			t.Error("no request was refused")
		}
	})
}

// Answers wait, however much that is. It is new requests that are refused, as they have had no effect.
func TestLimits_DataThatWaitsHasABound(t *testing.T) {
	p, s := begun(t, Config{MaxQueuedBytes: 1000}, 2)
	p.c.Data(s[0], true, make([]byte, defaultWindow+1000))
	p.answered()
	p.c.Data(s[1], true, []byte("x"))
	p.request(5, true)
	p.expect("> reset 5 REFUSED_STREAM")
	p.WriteWindowUpdate(0, 5000)
	p.WriteWindowUpdate(1, 5000)
	p.request(7, true)
	p.expect("begin 7 POST /a end; > data 3 1 end; data 1 1000 end")
}

// One byte more at a time: the data comes, a byte a frame, and costs nothing that grows.
func TestLimits_WindowsOfOneByte(t *testing.T) {
	p := newPeer(t, Config{})
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1})
	for id := uint32(1); id <= 999; id += 2 {
		p.request(id, true)
	}
	p.exchange()
	for slot := range uint32(500) {
		s := Stream{ID: 2*slot + 1, Slot: slot}
		p.c.Headers(s, nil, false)
		if p.c.Data(s, true, []byte("abc")) {
			t.Fatal("the window has room for one byte")
		}
	}
	if got := p.answered(); strings.Count(got, "data") != 500 {
		t.Error(got)
	}
	for id := uint32(1); id <= 999; id += 2 {
		p.WriteWindowUpdate(id, 1)
		if got, want := p.exchange(), fmt.Sprintf("> data %d 1", id); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
		p.WriteWindowUpdate(id, 1)
		if got, want := p.exchange(), fmt.Sprintf("> data %d 1 end", id); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	if len(p.c.streams.open) != 0 || p.c.out.queuedBytes != 0 || p.c.out.dataQueue.first != nil {
		t.Error("something is left")
	}
}

func TestLimits_PingsThatComeTooEarly(t *testing.T) {
	p := newPeer(t, Config{MinPingInterval: 5 * time.Second, PermitPingWithoutStream: true})
	ping := func(after time.Duration) string {
		p.now += port.Instant(after)
		p.WritePing(false, [8]byte{})
		return p.exchange()
	}
	for range 10 {
		if got := ping(5 * time.Second); !strings.HasPrefix(got, "> pong") {
			t.Fatal(got)
		}
	}
	ping(time.Second)
	ping(time.Second)
	p.request(1, true)
	p.exchange()
	p.c.Headers(Stream{ID: 1}, nil, true) // whoever is answered may ask again
	for range 3 {
		if got := ping(time.Second); strings.Contains(got, "gone") {
			t.Fatal(got)
		}
	}
	if got := ping(time.Second); !strings.HasSuffix(got, fmt.Sprintf(tooMuch, 1)) {
		t.Error(got)
	}
}

// A client hears late that requests are refused. However many these are, it is not to blame for what it
// has sent of them by then.
func TestRefused_WhatIsInFlightIsNoError(t *testing.T) {
	p := newPeer(t, Config{MaxStreams: 2})
	p.request(1, false)
	p.request(3, false)
	p.exchange()
	for id := uint32(5); id < uint32(4*maxRecentResets.Get()); id += 2 {
		p.request(id, false)
	}
	p.exchange()
	for id := uint32(5); id < uint32(4*maxRecentResets.Get()); id += 8 {
		p.WriteData(id, false, []byte("a"))
		p.WriteData(id, true, nil)
		p.Headers(id+2, true, "sum", "1")
	}
	p.expect("")
	p.WriteData(1, true, []byte("a"))
	p.Headers(3, true, "sum", "1")
	p.expect("body 1 1 end; trailers 3 sum=1 end") // older ones that are served go on
}
