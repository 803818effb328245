package apiserver

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/http2/frametest"
)

// A small call is answered in three frames, and costs no others: each one more is a packet in either direction.
func TestGRPC_AnswersASmallCallWithThreeFrames(t *testing.T) {
	srv, address := openedServer(t, apitest.NewSingle(), nil)
	t.Cleanup(func() { _ = closed(srv, t.Context()) })
	c := frametest.Dial(t, address)
	for stream := uint32(1); stream < 20; stream += 2 {
		c.Call(stream, pb.KV_Range_FullMethodName, "\x0a\x01k") // the key k
		var answer []http2.FrameType
		for ended := false; !ended; {
			frame, err := c.Next()
			if err != nil {
				t.Fatal(err)
			}
			h := frame.Header()
			if stream == 1 && h.StreamID == 0 {
				continue // the connection begins
			}
			answer = append(answer, h.Type)
			ended = h.StreamID == stream && h.Flags.Has(http2.FlagHeadersEndStream)
		}
		if len(answer) != 3 || answer[0] != http2.FrameHeaders || answer[1] != http2.FrameData || answer[2] != http2.FrameHeaders {
			t.Errorf("call %d is answered with %v", stream/2, answer)
		}
	}
}
