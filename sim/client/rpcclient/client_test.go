package rpcclient

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

var method = &frontend.Method{Path: "/test.Test/One", SingleRequest: true}

// idle is a frontend.Transport without time or concurrency.
type idle struct{}

func (idle) Now() port.Instant                   { return 1 }
func (idle) Lock()                               {}
func (idle) Unlock()                             {}
func (idle) NewProgressMeter() func(int64) int64 { return nil }
func (idle) Flush()                              {}
func (idle) Schedule(frontend.Task, bool)        {}

// server serves all paths by one method. Its calls return each message, and end with an error at
// one that begins with an x. A client stream ends with another.
type server struct {
	*frontend.Conn
	batch frontend.Batch
	// waits have not begun to respond, and running have.
	waits, running []*frontend.Stream
}

func newServer(limits http2.Config, m *frontend.Method) *server {
	return &server{Conn: frontend.NewConn(idle{},
		frontend.Config{Config: limits, MaxMessage: 1 << 20,
			Find: func(string) (*frontend.Method, string) { return m, "" }})}
}

func (s *server) receive(t *rapid.T, b []byte) {
	if s.Receive(1, b, &s.batch); s.Err() != nil {
		t.Fatal(s.Err())
	}
	s.waits = append(s.waits, s.batch.Streams...)
}

// respond lets some of the waiting calls begin to respond.
func (s *server) respond(from, to int) {
	s.running = append(s.running, s.waits[from:to]...)
	s.waits = slices.Delete(s.waits, from, to)
}

// output advances the running calls, and returns their bytes.
func (s *server) output() []byte {
	s.running = slices.DeleteFunc(s.running, echo)
	return s.Output(nil)
}

// echo advances a call, and reports whether it has ended.
func echo(s *frontend.Stream) bool {
	var err error
	for err == nil && s.Ended() == nil {
		var progress port.Progress
		if progress, err = s.Push(); progress == port.Stalled {
			return false
		} else if progress == port.Moving {
			continue
		}
		var message []byte
		var received bool
		switch message, received, err = s.Receive(); {
		case err == io.EOF && s.Method().SingleRequest:
			s.Finish(nil)
			return true
		case err == io.EOF:
			err = status.Error(codes.NotFound, "no more")
		case bytes.HasPrefix(message, []byte("x")):
			err = status.Error(codes.NotFound, "no 100% "+string(message[:2]))
		case received:
			err = s.Send(frontend.Buffered(mem.BufferSlice{mem.SliceBuffer(message)}))
		case err == nil:
			return false
		}
	}
	s.Finish(status.Convert(err))
	return true
}

// talk is a client and the server's side of its connection, with bytes under way between them.
type talk struct {
	t        *rapid.T
	c        *Client
	s        *server
	up, down []byte
	answers  map[uint32]Response
}

func (k *talk) pieces(b *[]byte, each func([]byte)) {
	n := min(len(*b), rapid.SampledFrom([]int{0, 1, 10, 3000, 1 << 20}).Draw(k.t, "bytes"))
	piece := bytes.Clone((*b)[:n])
	*b = (*b)[n:]
	each(piece)
	clear(piece)
}

// exchange carries some bytes each way.
func (k *talk) exchange() {
	k.up = append(k.up, k.c.Output()...)
	k.pieces(&k.up, func(b []byte) { k.s.receive(k.t, b) })
	k.down = append(k.down, k.s.output()...)
	k.pieces(&k.down, func(b []byte) {
		answers, err := k.c.Receive(b)
		if err != nil {
			k.t.Fatal(err)
		}
		for _, a := range answers {
			if _, twice := k.answers[a.Stream]; twice {
				k.t.Fatalf("stream %d is answered twice", a.Stream)
			}
			k.answers[a.Stream] = a
		}
	})
}

// answerOne answers one of the requests that wait.
func (k *talk) answerOne() {
	if len(k.s.waits) > 0 {
		i := rapid.IntRange(0, len(k.s.waits)-1).Draw(k.t, "which")
		k.s.respond(i, i+1)
	}
}

func TestClient_CallsAreAnsweredOnceOverAnyConnection(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	rapid.Check(t, func(rt *rapid.T) {
		small := http2.Config{StreamWindow: rapid.IntRange(0, 1).Draw(rt, "window"), ConnWindow: 1, MaxOutput: 5000}
		k := &talk{t: rt, answers: map[uint32]Response{}}
		k.s = newServer(small, method)
		k.c = New(Config{Window: rapid.SampledFrom([]int{0, 1, 900}).Draw(rt, "of answers"),
			Frame: rapid.SampledFrom([]int{0, 1, 900}).Draw(rt, "frame"), EndApart: rapid.Bool().Draw(rt, "end apart")})
		asked, givenUp := map[uint32]string{}, map[uint32]bool{}
		for i := range rapid.IntRange(1, 60).Draw(rt, "steps") {
			switch rapid.IntRange(0, 5).Draw(rt, "step") {
			case 0:
				size := rapid.SampledFrom([]int{0, 3, 700, 70_000}).Draw(rt, "size")
				text := strings.Repeat(string(rune('s'+i%8)), size)
				asked[k.c.Call(method.Path, []hpack.HeaderField{{Name: "a", Value: "b"}}, []byte(text))] = text
			case 1:
				if id := uint32(rapid.IntRange(0, 20).Draw(rt, "stream")*2 + 1); k.c.find(id) >= 0 {
					k.c.Cancel(id)
					givenUp[id] = true
				}
			case 2:
				k.answerOne()
			case 3:
				k.c.SetWindow(rapid.SampledFrom([]int{1, 300, 100_000}).Draw(rt, "new window"))
			default:
				k.exchange()
			}
		}
		k.c.SetWindow(1 << 20)
		k.finish()
		for id, text := range asked {
			a, answered := k.answers[id]
			want := Response{Stream: id, Message: []byte(text)}
			if strings.HasPrefix(text, "x") {
				want = Response{Stream: id, Code: uint32(codes.NotFound),
					Text: "no 100% " + text[:2]}
			}
			if answered == givenUp[id] || answered && (a.Code != want.Code || a.Text != want.Text || !bytes.Equal(a.Message, want.Message)) {
				rt.Errorf("a request of %d bytes that begins with %.1q is answered with code %d, %q, %d bytes; answered: %v, given up: %v",
					len(text), text, a.Code, a.Text, len(a.Message), answered, givenUp[id])
			}
		}
		if k.c.Open() > 0 || k.s.Open() > 0 || k.c.SendWindow() < defaultWindow/2 {
			rt.Errorf("%d calls and %d requests are open; there is room for %d bytes", k.c.Open(), k.s.Open(), k.c.SendWindow())
		}
	})
}

// finish carries and answers all that is left.
func (k *talk) finish() {
	for quiet := 0; quiet < 3; quiet++ {
		k.s.respond(0, len(k.s.waits))
		up := append(k.up, k.c.Output()...)
		k.up = nil
		k.s.receive(k.t, up)
		down := append(k.down, k.s.output()...)
		k.down = nil
		answers, err := k.c.Receive(down)
		if err != nil {
			k.t.Fatal(err)
		}
		for _, a := range answers {
			k.answers[a.Stream] = a
		}
		if len(up)+len(down)+len(k.s.waits) > 0 {
			quiet = 0
		}
	}
}

// A server that confuses streams, or sends too much, is found out.
func TestClient_HoldsTheServerToTheProtocol(t *testing.T) {
	head := http2.AppendField(http2.AppendField(nil, ":status", "200"), "content-type", "application/grpc")
	good := http2.AppendField(nil, "grpc-status", "0")
	headers := func(id uint32, end byte, block []byte) []byte {
		return append(appendHeader(nil, len(block), frameHeaders, flagEndHeaders|end, id), block...)
	}
	data := func(id uint32, n int) []byte {
		return append(appendHeader(nil, n, frameData, 0, id), make([]byte, n)...)
	}
	for want, sent := range map[string][]byte{
		"unexpected response": headers(5, 0, head),
		"window of stream 1":  bytes.Repeat(data(1, 12_001), 5),
		"connection's window": bytes.Repeat(append(data(1, 12_000), data(3, 12_000)...), 3),
		"is not one message":  append(headers(1, 0, head), headers(1, flagEndStream, good)...),
		"grpc-status 0 times": append(headers(1, 0, head), headers(1, flagEndStream, nil)...),
		"with code 1":         append(appendHeader(nil, 8, frameGoAway, 0, 0), 0, 0, 0, 0, 0, 0, 0, 1),
	} {
		c := New(Config{Window: 60_000})
		c.Call("/a/b", nil, nil)
		c.Call("/a/b", nil, nil)
		_, err := c.Receive(append(appendHeader(nil, 0, frameSettings, flagAck, 0), sent...))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
