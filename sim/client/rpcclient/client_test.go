package rpcclient

import (
	"bytes"
	"strings"
	"testing"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

var method = &frontend.RPCMethod{Path: "/test.Test/One", SingleRequest: true}

// talk is a client and the server's side of its connection, with bytes under way between them.
type talk struct {
	t        *rapid.T
	c        *Client
	s        *frontend.RPCConn
	up, down []byte
	in       frontend.RPCBatch
	waits    []*frontend.Request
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
	k.pieces(&k.up, func(b []byte) {
		k.s.Receive(1, b, &k.in)
		for _, e := range k.in.Events {
			switch e.Kind {
			case frontend.Call:
				e.Request.Owner = string(e.Data)
				k.waits = append(k.waits, e.Request)
			case frontend.Aborted:
			default:
				k.t.Fatalf("an event of kind %d: %v", e.Kind, k.s.Err())
			}
		}
	})
	k.down = append(k.down, k.s.Output(nil)...)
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

// answerOne answers one of the requests that wait: what begins with an x is not found.
func (k *talk) answerOne() {
	if len(k.waits) == 0 {
		return
	}
	i := rapid.IntRange(0, len(k.waits)-1).Draw(k.t, "which")
	r := k.waits[i]
	k.waits = append(k.waits[:i], k.waits[i+1:]...)
	if text := r.Owner.(string); strings.HasPrefix(text, "x") {
		k.s.Finish(r, status.New(codes.NotFound, "no 100% "+text[:2]), nil)
	} else {
		k.s.Reply(r, []byte(text))
	}
}

func TestClient_CallsAreAnsweredOnceOverAnyConnection(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	rapid.Check(t, func(rt *rapid.T) {
		small := http2.Config{StreamWindow: rapid.IntRange(0, 1).Draw(rt, "window"), ConnWindow: 1, MaxOutput: 5000}
		k := &talk{t: rt, answers: map[uint32]Response{}}
		k.s = frontend.New(1, frontend.Config{Config: small, MaxMessage: 1 << 20, Find: func(string) (*frontend.RPCMethod, string) { return method, "" }})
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
				want = Response{Stream: id, Code: uint32(codes.NotFound), Text: "no 100% " + text[:2]}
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
		for _, r := range k.waits {
			if text := r.Owner.(string); strings.HasPrefix(text, "x") {
				k.s.Finish(r, status.New(codes.NotFound, "no 100% "+text[:2]), nil)
			} else {
				k.s.Reply(r, []byte(text))
			}
		}
		k.waits = nil
		up := append(k.up, k.c.Output()...)
		k.up = nil
		k.s.Receive(1, up, &k.in)
		for _, e := range k.in.Events {
			if e.Kind == frontend.Call {
				e.Request.Owner = string(e.Data)
				k.waits = append(k.waits, e.Request)
			}
		}
		down := append(k.down, k.s.Output(nil)...)
		k.down = nil
		answers, err := k.c.Receive(down)
		if err != nil {
			k.t.Fatal(err)
		}
		for _, a := range answers {
			k.answers[a.Stream] = a
		}
		if len(up)+len(down)+len(k.waits) > 0 {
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
