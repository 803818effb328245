package apiserver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2/frametest"
)

// byHand is a client that writes any frames, and reads when the test says so.
type byHand struct{ *frametest.Client }

// byHand connects, and says the preface with these settings.
func (d dialer) byHand(t testing.TB, settings ...http2.Setting) *byHand {
	t.Helper()
	c, err := d.secured(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return &byHand{frametest.Open(t, c, settings...)}
}

// request writes the HEADERS of a call of Ask, unless the fields say something else.
func (p *byHand) request(id uint32, end bool, fields ...string) {
	p.Begin(id, end, "/test.Script/Ask", fields...)
}

// framed is a text as gRPC sends it.
func framed(s string) []byte {
	b, err := proto.Marshal(&text{Value: s})
	if err != nil {
		panic(err)
	}
	return frametest.Message(string(b))
}

// ended reads until an answer has ended, and tells it. It keeps nothing of it: tests measure memory.
func (p *byHand) ended(id uint32) string {
	a, err := p.Await(id)
	delete(p.Responses, id)
	return fmt.Sprintf("%v; goaway %q; %v", a, p.GoAway, err)
}

// What clients of the gRPC library never send.
func TestStrangeRequests_AreAnsweredAsByTheLibrarysServer(t *testing.T) {
	prefix := func(first byte, size int) string {
		p := frontend.Prefix(size, false)
		p[0] = first
		return string(p[:])
	}
	good := string(framed("a"))
	stream := []string{":path", "/test.Script/Talk"}
	// Unary calls ignore surplus data, as in etcd: see TestUnary_BeginsWithItsFirstMessage.
	serverStream := []string{":path", "/test.Script/Tell"}
	for _, c := range []struct {
		name   string
		fields []string
		body   string // "|" ends a frame; "-": there is none, the headers end the request
	}{
		{"good", nil, good},
		{"no such content type", []string{"content-type", "text/plain"}, good},
		{"no content type", []string{"content-type", "-"}, good},
		{"a codec nobody knows", []string{"content-type", "application/grpc+json"}, good},
		{"GET", []string{":method", "GET"}, good},
		{"no authority", []string{":authority", "-"}, good},
		{"a host", []string{":authority", "-", "host", "y"}, good},
		{"two hosts", []string{"host", "y", "host", "z"}, good},
		{"an empty authority", []string{":authority", ""}, good},
		{"an empty host", []string{":authority", "-", "host", ""}, good},
		{"no scheme", []string{":scheme", "-"}, good},
		{"a subtype", []string{"content-type", "application/grpc+proto"}, good},
		{"a content type of the web", []string{"content-type", "application/grpc-web"}, good},
		{"a connection field", []string{"connection", "close"}, good},
		{"fields of HTTP/1", []string{"keep-alive", "timeout=5", "transfer-encoding", "chunked", "upgrade", "h2c"}, good},
		{"more than trailers in te", []string{"te", "trailers, deflate"}, good},
		{"no te", []string{"te", "-"}, good},
		{"malformed path", []string{":path", "/x"}, good},
		{"unknown service", []string{":path", "/x/y"}, good},
		{"unknown method", []string{":path", "/test.Script/y"}, good},
		{"time out of no unit", []string{"grpc-timeout", "5"}, good},
		{"time out of a strange unit", []string{"grpc-timeout", "5x"}, good},
		{"time out of no number", []string{"grpc-timeout", "xxS"}, good},
		{"time out of a unit alone", []string{"grpc-timeout", "S"}, good},
		{"time out with a sign", []string{"grpc-timeout", "-1S"}, good},
		{"an empty time out", []string{"grpc-timeout", ""}, good},
		{"a long time out", []string{"grpc-timeout", "123456789S"}, good},
		{"the longest time out", []string{"grpc-timeout", "99999999H"}, good},
		{"no time", []string{"grpc-timeout", "0n"}, good},
		{"no base64", []string{"a-bin", "?"}, good},
		{"base64 with too little padding", []string{"a-bin", "AAE=A"}, good},
		{"several of base64", []string{"a-bin", "AAEC", "b-bin", "AAE", "c-bin", "AAE="}, good},
		{"padded base64", []string{"a-bin", "AA=="}, good},
		{"unpadded base64", []string{"a-bin", "AA"}, good},
		{"unknown compression", []string{"grpc-encoding", "strange"}, good},
		{"unknown compression in use", []string{"grpc-encoding", "strange"}, prefix(1, 3) + "abc"},
		{"no compression named", nil, prefix(1, 3) + "abc"},
		{"identity", []string{"grpc-encoding", "identity"}, prefix(1, 3) + "abc"},
		{"gzip not in use", []string{"grpc-encoding", "gzip"}, good},
		{"gzip of no gzip", []string{"grpc-encoding", "gzip"}, prefix(1, 3) + "abc"},
		{"unknown kind of message", nil, prefix(2, 3) + "abc"},
		{"no message", nil, ""},
		{"no body", nil, "-"},
		{"an empty message", nil, prefix(0, 0)},
		{"an end of its own", nil, good + "|"},
		{"two messages in two frames", serverStream, good + "|" + good},
		{"too large in two frames", nil, prefix(0, maxMessage+1) + "abc|def"},
		{"a stream", stream, good + "|" + good + "|" + prefix(0, 0)},
		{"a stream without messages", stream, ""},
		{"a stream ends in a message", stream, good + "|" + good[:7]},
		{"a stream's message is too large", stream, good + "|" + prefix(0, maxMessage+1)},
		{"half a prefix", nil, good[:3]},
		{"half a message", nil, good[:7]},
		{"two messages", serverStream, good + good},
		{"a message and a bit", serverStream, good + "\x00"},
		{"too large", nil, prefix(0, maxMessage+1)},
		{"much too large", nil, prefix(0, 1<<32-1)},
		{"no such message", nil, prefix(0, 2) + "\xff\xff"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var told [2]string
			for i, m := range makers {
				s := m.make(t)
				s.RegisterService(&scriptService, &script{
					ask:  func(_ context.Context, question string) (any, error) { return &text{Value: question}, nil },
					talk: func(s grpc.ServerStream) error { return echo(&account{}, s) },
				})
				p := serving(t, s, ways[0]).byHand(t)
				p.request(1, c.body == "-", c.fields...)
				for frames := strings.Split(c.body, "|"); c.body != "-" && len(frames) > 0; frames = frames[1:] {
					p.WriteData(1, len(frames) == 1, []byte(frames[0]))
				}
				told[i] = p.ended(1)
				if ours, is := s.(*ourServer); is {
					eventually(t, func() bool { return ours.openRequests() == 0 })
				}
			}
			if told[0] != told[1] {
				t.Errorf("the library's server:\n%s\nours:\n%s", told[0], told[1])
			}
		})
	}
}

func (s *ourServer) openRequests() (n int) {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		n += c.front.Open()
		c.mu.Unlock()
	}
	return n
}
