package http2

import (
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"

	"github.com/detcd/detcd/node/port"
)

// expect compares what came of the frames with what should have.
func (p *peer) expect(want string) {
	p.Helper()
	if got := p.exchange(); got != want {
		p.Errorf("got  %s\nwant %s", got, want)
	}
}

func (p *peer) pass(d time.Duration) { p.now = p.now.Add(d) }

func TestShutdown_ServesWhatWasInFlight(t *testing.T) {
	p := newPeer(t, Config{})
	p.request(1, true)
	p.exchange()
	p.c.Shutdown(p.now)
	p.c.Shutdown(p.now)
	p.expect("> goaway 2147483647 NO_ERROR; ping")
	p.request(3, true) // the client had not heard of it
	p.expect("begin 3 POST /a end")
	p.WriteRawFrame(framePing, flagAck, 0, []byte("detcd by"))
	p.expect("> goaway 3 NO_ERROR")
	p.request(5, true)
	p.request(7, false)
	p.WriteData(7, false, []byte("x"))
	p.Headers(7, true, "sum", "1")
	p.expect("") // the client knows that it must ask again elsewhere
	p.c.Headers(Stream{ID: 1}, nil, true)
	if err := p.c.Err(); err != nil {
		t.Errorf("with a request under way: %v", err)
	}
	p.c.Headers(Stream{ID: 3, Slot: 1}, nil, true)
	if p.c.Err() != ErrShutdown {
		t.Error(p.c.Err())
	}
	if got := p.answered(); got != "headers 1 end; headers 3 end" {
		t.Error(got)
	}
}

func TestShutdown_WaitsForDataThatWaits(t *testing.T) {
	p := newPeer(t, Config{})
	p.request(1, true)
	p.exchange()
	p.c.Data(Stream{ID: 1}, true, make([]byte, defaultWindow+1))
	p.c.Shutdown(p.now)
	p.answered()
	p.pass(shutdownPingTimeout) // the client does not answer the ping
	if at := p.c.Wake(); at != p.now {
		t.Errorf("wakes at %d, not at %d", at, p.now)
	}
	p.expect("> goaway 1 NO_ERROR")
	p.WriteWindowUpdate(1, 1)
	p.WriteWindowUpdate(0, 1)
	p.expect("gone; > data 1 1 end")
	if p.c.Err() != ErrShutdown {
		t.Error(p.c.Err())
	}
}

// The second GOAWAY names a request whose headers have begun to come. So it is served.
func TestShutdown_WaitsForHeadersThatHaveBegun(t *testing.T) {
	p := newPeer(t, Config{})
	p.c.Shutdown(p.now)
	b := p.Block(":method", "GET", ":scheme", "http", ":path", "/")
	p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, EndStream: true, BlockFragment: b[:2]})
	p.pass(shutdownPingTimeout)
	p.expect("> goaway 2147483647 NO_ERROR; ping; goaway 1 NO_ERROR")
	p.WriteContinuation(1, true, b[2:])
	p.expect("begin 1 GET / end")
	p.c.Headers(Stream{ID: 1}, nil, true)
	if p.c.Err() != ErrShutdown {
		t.Error(p.c.Err())
	}
}

func TestKeepalive(t *testing.T) {
	config := Config{PingAfter: time.Minute, PingTimeout: time.Second}
	p := newPeer(t, config)
	for range 3 {
		if at := p.c.Wake(); at != p.now.Add(time.Minute) {
			t.Fatalf("wakes at %v", at)
		}
		p.pass(time.Minute - 1)
		p.expect("")
		p.pass(1)
		p.expect("> ping")
		p.pass(time.Second - 1)
		p.WritePing(true, [8]byte{})
		p.expect("")
	}
	p.pass(time.Minute)
	p.expect("> ping")
	if at := p.c.Wake(); at != p.now.Add(time.Second) {
		t.Fatalf("wakes at %v", at)
	}
	p.pass(time.Second)
	p.expect("gone; > goaway 0 NO_ERROR")
	p.request(1, true)
	p.expect("") // it is over
}

func TestConnection_IdleOnesAreSmall(t *testing.T) {
	const n = 200
	var open [n]*Conn
	size := memory(func() {
		var in Batch
		first, _ := callWire(t)
		hello := append([]byte(preface), 0, 0, 0, frameSettings, 0, 0, 0, 0, 0)
		for i := range open {
			c := New(1, Config{})
			c.Receive(1, hello, &in)
			c.Receive(1, first[:100], &in)
			c.Receive(1, first[100:], &in)
			for _, e := range in.Events {
				c.Headers(e.Stream, grpcTail, true)
			}
			c.Output(nil)
			c.Output(nil)
			open[i] = c
		}
	}) / n
	t.Logf("%d bytes", size)
	if size > 4<<10 {
		t.Errorf("a connection that has served a call takes %d bytes", size)
	}
	if open[0].Err() != nil || open[0].Wake() < port.Instant(time.Hour) {
		t.Error(open[0].Err())
	}
}

// The last answer ends the connection. It is sent, however large it is.
func TestShutdown_TheLastAnswerMayBeLarge(t *testing.T) {
	p := newPeer(t, Config{MaxOutput: 100, MaxQueuedBytes: 1000})
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1})
	p.request(1, true)
	p.exchange()
	p.c.Data(Stream{ID: 1}, false, []byte("ab"))
	p.c.Headers(Stream{ID: 1}, AppendField(nil, "a", strings.Repeat("x", 5000)), true)
	p.c.Shutdown(p.now)
	p.answered()
	p.WriteRawFrame(framePing, flagAck, 0, []byte("detcd by"))
	p.exchange()
	p.WriteWindowUpdate(1, 1)
	if got := p.exchange(); !strings.Contains(got, "data 1 1; headers 1 a=xxx") || p.c.Err() != ErrShutdown {
		t.Errorf("%.100s: %v", got, p.c.Err())
	}
}
