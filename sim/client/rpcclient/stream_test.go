package rpcclient

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

// Messages go both ways on several streams, over any windows and in any pieces, and each stream has its
// own, in order.
func TestClient_StreamsHaveTheirOwnMessagesInOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		many := &frontend.Method{Path: "/test.Test/Many"}
		s := newServer(http2.Config{StreamWindow: 1, ConnWindow: 1, MaxOutput: 5000}, many)
		c := New(Config{Window: rapid.SampledFrom([]int{0, 1, 900}).Draw(rt, "window"), Frame: rapid.SampledFrom([]int{0, 300}).Draw(rt, "frame")})
		var ids []uint32
		want, got, over := map[uint32][]string{}, map[uint32][]string{}, map[uint32]uint32{}
		for range 3 {
			ids = append(ids, c.OpenStream(many.Path, nil))
		}
		cut := rapid.SampledFrom([]int{1 << 20, 1000, 13}).Draw(rt, "cut")
		exchange := func() (quiet bool) {
			up := c.Output()
			quiet = len(up) == 0
			for piece := range slices.Chunk(up, cut) {
				s.receive(rt, piece)
			}
			s.respond(0, len(s.waits))
			down := s.output()
			for piece := range slices.Chunk(down, cut) {
				answers, err := c.Receive(bytes.Clone(piece))
				if err != nil {
					rt.Fatal(err)
				}
				for _, a := range answers {
					if a.More {
						got[a.Stream] = append(got[a.Stream], string(a.Message))
					} else {
						over[a.Stream] = a.Code
					}
				}
			}
			return quiet && len(down) == 0
		}
		for i := range rapid.IntRange(1, 30).Draw(rt, "messages") {
			id := rapid.SampledFrom(ids).Draw(rt, "stream")
			text := fmt.Sprint(i, string(make([]byte, rapid.SampledFrom([]int{0, 100, 40_000}).Draw(rt, "size"))))
			want[id] = append(want[id], text)
			if c.Send(id, []byte(text)); rapid.Bool().Draw(rt, "exchange") {
				exchange()
			}
		}
		for _, id := range ids {
			c.CloseSend(id)
		}
		c.SetWindow(1 << 20)
		for !exchange() {
		}
		for _, id := range ids {
			if !slices.Equal(got[id], want[id]) || over[id] != uint32(codes.NotFound) {
				rt.Errorf("stream %d has %d messages, of %d, and ends with code %d", id, len(got[id]), len(want[id]), over[id])
			}
		}
		if c.Open()+s.Open() > 0 {
			rt.Errorf("%d calls and %d requests are open", c.Open(), s.Open())
		}
	})
}
