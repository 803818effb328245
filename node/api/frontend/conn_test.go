package frontend

import (
	"bytes"
	"strings"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/http2/frametest"
	"github.com/detcd/detcd/node/port"
)

func TestReceive_RequestsCutAnywhereAreToldOnce(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		c, s := newClient(t), newServer(t, Config{})
		var want []string
		for id := uint32(1); id < 12; id += 2 {
			text := strings.Repeat("x", rapid.SampledFrom([]int{0, 1, 90, maxMessage}).Draw(rt, "size"))
			c.Begin(id, false, one)
			for b := message(text); ; {
				n := min(len(b), rapid.IntRange(0, 400).Draw(rt, "frame"))
				end := n == len(b) && rapid.Bool().Draw(rt, "end")
				if c.WriteDataPadded(id, end, b[:n], make([]byte, rapid.IntRange(0, 9).Draw(rt, "padding"))); end {
					break
				}
				if b = b[n:]; len(b) == 0 {
					c.WriteData(id, true, nil)
					break
				}
			}
			want = append(want, text)
		}
		most := rapid.SampledFrom([]int{1, 20, 3000}).Draw(rt, "most")
		for wire := c.Sent(); len(wire) > 0; {
			n := min(len(wire), rapid.IntRange(1, most).Draw(rt, "piece"))
			piece := bytes.Clone(wire[:n])
			s.receive(piece)
			clear(piece) // nothing may be kept of it
			wire = wire[n:]
		}
		c.Read(s.Output(nil))
		for i, text := range want {
			a := c.Responses[uint32(2*i+1)]
			if a == nil || !a.Ended || !bytes.Equal(a.Body, message(text)) {
				rt.Fatalf("request %d of %d bytes is answered %v", i, len(text), a)
			}
		}
		if len(s.told) != len(want) {
			rt.Errorf("%q", s.told)
		}
	})
}

func TestReceive_MessagesOfAStreamComeOneByOne(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	c.Begin(1, false, many)
	two := append(message("a"), message("")...)
	c.WriteData(1, false, append(two, message("bcd")[:6]...))
	if got, want := s.exchange(c), `opened 1; message 1 "a"; message 1 ""`; got != want {
		t.Errorf("%s", got)
	}
	c.WriteData(1, false, []byte("c"))
	c.WriteData(1, false, []byte("d"))
	if got, want := s.exchange(c), `message 1 "bcd"`; got != want {
		t.Errorf("%s", got)
	}
	c.WriteData(1, true, nil)
	if got, want := s.exchange(c), `closed 1`; got != want {
		t.Errorf("%s", got)
	}
	want := string(append(two, message("bcd")...))
	if a := c.Responses[1]; string(a.Body) != want || !a.Ended {
		t.Errorf("%v", a)
	}
}

func TestReceive_ResetsBeforeAndAfterTheCallWasTold(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	var waits []*Request
	s.answer = func(r *Request, _ []byte) { waits = append(waits, r) }
	c.Begin(1, false, one)
	c.WriteData(1, false, message("whole, but not at its end"))
	c.Call(3, one, "b")
	if got, want := s.exchange(c), `call 3 "b"`; got != want {
		t.Errorf("%s", got)
	}
	c.WriteRSTStream(1, xhttp2.ErrCodeCancel)
	c.WriteRSTStream(3, xhttp2.ErrCodeCancel)
	if got, want := s.exchange(c), `aborted 3`; got != want {
		t.Errorf("%s", got)
	}
	if s.Open() != 0 {
		t.Errorf("%d requests are open", s.Open())
	}
	// One that is told of and reset by the same bytes, and was answered when the reset is told of.
	s.answer = nil
	c.Call(5, one, "c")
	c.WriteRSTStream(5, xhttp2.ErrCodeCancel)
	if got, want := s.exchange(c), `call 5 "c"; 2 after its end`; got != want {
		t.Errorf("%s", got)
	}
	// What was reset leaves nothing behind for later ones.
	c.Call(7, one, "d")
	c.Call(9, one, "e")
	s.exchange(c)
	if c.Responses[7].String() == c.Responses[9].String() || !c.Responses[7].Ended || !c.Responses[9].Ended {
		t.Errorf("%v; %v", c.Responses[7], c.Responses[9])
	}
}

// A request that is ended twice must not lend its memory to two others.
func TestDrop_OfARequestThatIsOverDoesNothing(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	var waits []*Request
	s.answer = func(r *Request, _ []byte) { waits = append(waits, r) }
	c.Call(1, one, "a")
	s.exchange(c)
	r := waits[0]
	s.reply(r, []byte("a"))
	s.Drop(r, http2.NoError)
	s.finish(r, status.New(codes.Internal, ""), nil)
	s.respond(r, nil)
	clear(s.open)
	c.Call(3, one, "b")
	c.Call(5, one, "c")
	s.exchange(c)
	if waits[1] == waits[2] {
		t.Fatal("two requests have the same memory")
	}
	s.reply(waits[1], []byte("b"))
	s.reply(waits[2], []byte("c"))
	c.Read(s.Output(nil))
	for id, text := range map[uint32]string{1: "a", 3: "b", 5: "c"} {
		want := "the usual header, " + text
		a := c.Responses[id]
		if len(a.HeaderBlocks) != 2 || string(a.Body) != string(message(text)) {
			t.Errorf("%d is answered %v, not %s", id, a, want)
		}
	}
}

func TestGone_AnswersToWhatWasInFlightAreDropped(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	var waits []*Request
	s.answer = func(r *Request, _ []byte) { waits = append(waits, r) }
	c.Call(1, one, "a")
	c.Call(3, one, "b")
	c.WriteRawFrame(xhttp2.FrameWindowUpdate, 0, 0, nil) // malformed
	if got, want := s.exchange(c), `call 1 "a"; call 3 "b"; gone`; got != want {
		t.Errorf("%s", got)
	}
	s.reply(waits[0], []byte("a"))
	s.finish(waits[1], status.New(codes.OK, ""), nil)
	if out := s.Output(nil); len(out) > 0 {
		t.Errorf("%q", out)
	}
}

func TestDeadline_IsReadInAllUnits(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"1H": time.Hour, "2M": 2 * time.Minute, "3S": 3 * time.Second, "40m": 40 * time.Millisecond,
		"5000u": 5 * time.Millisecond, "12345678n": 12345678, "99999999M": 99999999 * time.Minute,
	} {
		c, s := newClient(t), newServer(t, Config{})
		s.answer = func(r *Request, _ []byte) {
			if got := r.Deadline.Sub(1); got != want {
				t.Errorf("%s is %v", value, got)
			}
		}
		c.Call(1, one, "", "grpc-timeout", value)
		if s.exchange(c); len(s.open) != 1 {
			t.Errorf("%s: %s", value, c.Responses[1])
		}
		if wake := s.Wake(); want < time.Hour && wake != port.Instant(1).Add(want) {
			t.Errorf("%s: wakes at %v", value, wake)
		}
	}
}

func TestDeadline_EndsWhatIsInFlight(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	var waits []*Request
	s.answer = func(r *Request, _ []byte) { waits = append(waits, r) }
	c.Call(1, one, "a", "grpc-timeout", "10m")
	c.Begin(3, false, one, "grpc-timeout", "20m") // its message does not come in time
	c.Call(5, one, "c", "grpc-timeout", "30m")
	c.Call(7, one, "d")
	s.exchange(c)
	s.now = s.Wake()
	if got, want := s.exchange(c), `late 1`; got != want || s.now != port.Instant(1).Add(10*time.Millisecond) {
		t.Errorf("%s at %v", got, s.now)
	}
	s.now = s.Wake()
	if got := s.exchange(c); got != "" || c.Responses[3].String() != "reset CANCEL" {
		t.Errorf("%s; %v", got, c.Responses[3])
	}
	s.end(waits[1], func() { s.reply(waits[1], []byte("c")) })
	s.now = s.now.Add(time.Second)
	if got := s.exchange(c); got != "" || !strings.Contains(c.Responses[5].String(), "grpc-status=0") {
		t.Errorf("%s; %v", got, c.Responses[5])
	}
	if s.Open() != 1 || s.Wake() < s.now.Add(time.Hour) {
		t.Errorf("%d are open, wakes at %v", s.Open(), s.Wake())
	}
}

// The owner may notice the deadline before the connection is told the time.
func TestDeadline_WithinAMessageIsAReset(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	s.answer = func(r *Request, begun []byte) {
		if len(begun) > 0 {
			p := Prefix(100, false)
			s.respond(r, nil)
			s.Data(r.Stream, false, p[:], begun)
		}
		s.end(r, func() { s.finish(r, status.New(codes.DeadlineExceeded, ""), nil) })
	}
	c.Call(1, one, "a part", "grpc-timeout", "10m")
	c.Call(3, one, "", "grpc-timeout", "10m")
	s.exchange(c)
	if a := c.Responses[1]; a.Reset != "CANCEL" || len(a.HeaderBlocks) != 1 {
		t.Errorf("an answer that has begun: %v", a)
	}
	if a := c.Responses[3]; !strings.HasSuffix(a.String(), "grpc-status=4") {
		t.Errorf("one that has not: %v", a)
	}
}

func TestField_BinaryValuesAreAsTheyCame(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	s.answer = func(r *Request, _ []byte) {
		for _, name := range []string{"a-bin", "b-bin"} {
			v, found := r.Field(name)
			if b, err := DecodeBinaryHeader(v); !found || err != nil || b != "\x00\x01" {
				t.Errorf("%s is %q: %q, %v", name, v, b, err)
			}
		}
		if _, found := r.Field("c-bin"); found {
			t.Error("there is a field that nobody has sent")
		}
	}
	c.Call(1, one, "", "a-bin", "AAE", "b-bin", "AAE=")
	if s.exchange(c); len(s.open) != 1 {
		t.Error(c.Responses[1])
	}
}

func TestPlain_RequestsArePassedOnAsTheyCome(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{HTTP: ignoreHTTP})
	c.Headers(1, true, ":method", "GET", ":scheme", "http", ":path", "/health", ":authority", "a")
	c.Headers(3, false, ":method", "POST", ":scheme", "http", ":path", "/v3", ":authority", "a", "content-type", "application/json")
	c.WriteData(3, false, []byte("{"))
	c.WriteData(3, true, []byte("}"))
	c.Headers(5, false, ":method", "POST", ":scheme", "http", ":path", "/v3", ":authority", "a")
	c.Headers(5, true, "sum", "0")
	c.Call(7, one, "a")
	want := `plain 1 GET /health end; plain 3 POST /v3; body 3 "{"; body 3 "}" end; plain 5 POST /v3; body 5 "" end; trailer sum=0; call 7 "a"`
	if got := s.exchange(c); got != want {
		t.Errorf("%s", got)
	}
	for r := range s.open {
		block := http2.AppendField(nil, ":status", "204")
		s.Headers(r.Stream, block, true)
	}
	c.Read(s.Output(nil))
	if s.Open() != 0 || c.Responses[5].String() != ":status=204" {
		t.Errorf("%d are open; %v", s.Open(), c.Responses[5])
	}
}

// Reply gives no more than the client's windows allow, and the rest as they open.
func TestReply_WaitsForTinyWindows(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{})
	c.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 3})
	c.Call(1, one, "hello")
	c.Call(3, one, "")
	s.exchange(c)
	for i := 3; i < 10; i++ {
		if a := c.Responses[1]; len(a.Body) != i || a.Ended {
			t.Fatalf("%d bytes were allowed: %v", i, a)
		}
		c.WriteWindowUpdate(1, 1)
		s.exchange(c)
	}
	if a := c.Responses[1]; !a.Ended || string(a.Body) != string(message("hello")) || len(a.HeaderBlocks) != 2 {
		t.Errorf("%v", a)
	}
	c.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 5})
	s.exchange(c)
	if a := c.Responses[3]; !a.Ended || len(a.Body) != 5 {
		t.Errorf("%v", a)
	}
	if s.Open() != 0 {
		t.Errorf("%d are open", s.Open())
	}
}

// A client may send as much as the owner deals with, and no window is lost on the way.
func TestWindows_AreOpenedForAllThatIsTaken(t *testing.T) {
	const window = 1<<16 - 1
	long := strings.Repeat("x", 30_000) // less than half a window
	for name, write := range map[string]func(c *frametest.Client, id uint32) bool{
		"whole requests": func(c *frametest.Client, id uint32) bool { c.Call(id, one, long); return true },
		"without an end": func(c *frametest.Client, id uint32) bool {
			c.Begin(id, false, one)
			c.Data(id, false, message(long)[:len(long)-1])
			return false
		},
		"given up in a message": func(c *frametest.Client, id uint32) bool {
			c.Begin(id, false, many)
			c.Data(id, false, message(long)[:len(long)-1])
			c.WriteRSTStream(id, xhttp2.ErrCodeCancel)
			return true
		},
		"too large": func(c *frametest.Client, id uint32) bool { c.Call(id, one, long+"yz"); return true },
		"unknown":   func(c *frametest.Client, id uint32) bool { c.Call(id, "/test.Test/Two", long); return true },
	} {
		c, s := newClient(t), newServer(t, Config{MaxMessage: len(long) + 1, Config: http2.Config{StreamWindow: window, ConnWindow: window}})
		s.answer = func(r *Request, _ []byte) {
			s.end(r, func() { s.finish(r, status.New(codes.OK, ""), nil) })
		}
		s.exchange(c)
		for i := range uint32(20) {
			over := write(c, 2*i+1)
			if s.exchange(c); over && s.Open() != 0 {
				t.Fatalf("%s: request %d is open", name, i)
			}
			if err := s.Err(); err != nil {
				t.Fatalf("%s: request %d: %v", name, i, err)
			}
		}
	}
}

// An owner that does not consume the messages of a stream gets no more than its window, but for one
// message that may be larger.
func TestWindows_StayClosedWhileTheOwnerIsBusy(t *testing.T) {
	const window = 1<<16 - 1
	c, s := newClient(t), newServer(t, Config{MaxMessage: 200_000, Config: http2.Config{StreamWindow: window}})
	room, sent := window, 0
	next := message(strings.Repeat("x", 150_000))
	var in Batch
	var size, messages int
	var r *Request
	c.Begin(1, false, many)
	for range 100 {
		for n := min(room, 16<<10, len(next)); n > 0; n = min(room, 16<<10, len(next)) {
			c.WriteData(1, false, next[:n])
			room -= n
			sent += n
			if next = next[n:]; len(next) == 0 {
				next = message(strings.Repeat("x", 150_000))
			}
		}
		s.parse(1, c.Sent(), &in)
		for _, e := range in.events {
			if r = e.Request; e.Kind == streamMessage {
				messages++
				size += e.Size
			}
		}
		room += windows(t, s.Output(nil), 1)
	}
	if messages != 1 || sent > 150_000+2*window {
		t.Errorf("%d bytes have come with %d messages that nobody has dealt with", sent, messages)
	}
	s.Consumed(r.Stream, size)
	if room += windows(t, s.Output(nil), 1); room < window/2 {
		t.Errorf("the client may send %d bytes after that", room)
	}
}

// An owner may end a request without a look at what has come with it.
func TestWindows_AreOpenedForWhatNobodyHasRead(t *testing.T) {
	c, s := newClient(t), newServer(t, Config{HTTP: ignoreHTTP, Config: http2.Config{StreamWindow: 1, ConnWindow: 1}})
	for i := range uint32(20) {
		id := 4*i + 1
		c.Begin(id, false, many)
		c.Data(id, false, bytes.Repeat(message(strings.Repeat("x", 995)), 16)) // with the beginning of the next one
		c.Data(id, false, message("x")[:3])
		c.Headers(id+2, false, ":method", "PUT", ":scheme", "http", ":path", "/", ":authority", "a")
		c.Data(id+2, false, make([]byte, 16_000))
		var in Batch
		s.parse(1, c.Sent(), &in)
		for _, e := range in.events {
			if e.Kind == streamOpened || e.Kind == Plain {
				s.Drop(e.Request, http2.Cancel)
			}
			s.Consumed(e.Request.Stream, e.Size) // too late to count
		}
		if err := s.Err(); err != nil || s.Open() > 0 {
			t.Fatalf("request %d: %v; %d are open", i, err, s.Open())
		}
		s.Conn.Output(nil)
	}
}

// windows adds up by how much a stream's window was opened.
func windows(t *testing.T, out []byte, id uint32) (n int) {
	frametest.Each(t, out, func(f xhttp2.Frame) {
		if w, ok := f.(*xhttp2.WindowUpdateFrame); ok && w.StreamID == id {
			n += int(w.Increment)
		}
	})
	return n
}
