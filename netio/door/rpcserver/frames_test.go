package rpcserver

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/rpc"

	spb "google.golang.org/genproto/googleapis/rpc/status"
)

// byHand is a client that writes any frames, and reads when the test says so.
type byHand struct {
	testing.TB
	net.Conn
	*http2.Framer
	block   bytes.Buffer
	encoder *hpack.Encoder
	decoder *hpack.Decoder
}

// byHand connects, and says the preface with these settings.
func (d dialer) byHand(t testing.TB, settings ...http2.Setting) *byHand {
	t.Helper()
	c, err := d.secured(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	p := &byHand{TB: t, Conn: c, Framer: http2.NewFramer(c, c), decoder: hpack.NewDecoder(4096, nil)}
	p.encoder = hpack.NewEncoder(&p.block)
	p.AllowIllegalWrites, p.AllowIllegalReads = true, true
	p.SetReadDeadline(time.Now().Add(20 * time.Second))
	io.WriteString(c, http2.ClientPreface)
	if err := p.WriteSettings(settings...); err != nil {
		t.Fatal(err)
	}
	return p
}

// request writes HEADERS. Fields are names and values; those of a gRPC call are there unless they
// are among them, and left out where their value is "-".
func (p *byHand) request(id uint32, end bool, fields ...string) {
	p.Helper()
	p.block.Reset()
	usual := []string{":method", "POST", ":scheme", "http", ":path", "/test.Script/Ask", ":authority", "x",
		"content-type", "application/grpc", "te", "trailers"}
	write := func(name, value string) {
		if value != "-" {
			p.encoder.WriteField(hpack.HeaderField{Name: name, Value: value})
		}
	}
	for i := 0; i < len(usual); i += 2 {
		value := usual[i+1]
		for k := 0; k < len(fields); k += 2 {
			if fields[k] == usual[i] {
				value = fields[k+1]
			}
		}
		write(usual[i], value)
	}
next:
	for k := 0; k < len(fields); k += 2 {
		for i := 0; i < len(usual); i += 2 {
			if fields[k] == usual[i] {
				continue next
			}
		}
		write(fields[k], fields[k+1])
	}
	if err := p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndStream: end, EndHeaders: true,
		BlockFragment: p.block.Bytes()}); err != nil {
		p.Fatal(err)
	}
}

// framed is a text as gRPC sends it.
func framed(s string) []byte {
	b, err := proto.Marshal(&text{Value: s})
	if err != nil {
		panic(err)
	}
	prefix := rpc.Prefix(len(b), false)
	return append(prefix[:], b...)
}

// ended reads until an answer has ended, and tells it. What it reads opens no window.
func (p *byHand) ended(id uint32) string {
	p.Helper()
	var said []string
	data := 0
	tell := func(format string, args ...any) {
		if data > 0 {
			said = append(said, fmt.Sprint(data, " bytes"))
			data = 0
		}
		said = append(said, fmt.Sprintf(format, args...))
	}
	for {
		f, err := p.ReadFrame()
		if err != nil {
			tell("%v", err)
			return strings.Join(said, "; ")
		}
		switch f := f.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				p.WriteSettingsAck()
			}
		case *http2.GoAwayFrame:
			tell("goaway %v %s", f.ErrCode, f.DebugData())
		}
		h := f.Header()
		if h.StreamID != id {
			if h, ok := f.(*http2.HeadersFrame); ok {
				p.decoder.DecodeFull(h.HeaderBlockFragment())
			}
			continue
		}
		over := false
		switch f := f.(type) {
		case *http2.HeadersFrame:
			fields, err := p.decoder.DecodeFull(f.HeaderBlockFragment())
			if err != nil {
				p.Fatal(err)
			}
			tell("%s", told(fields))
			over = f.StreamEnded()
		case *http2.DataFrame:
			data += len(f.Data())
			over = f.StreamEnded()
		case *http2.RSTStreamFrame:
			tell("reset %v", f.ErrCode)
			over = true
		}
		if over {
			if data > 0 {
				tell("end")
			}
			return strings.Join(said, "; ")
		}
	}
}

// told writes the fields of an answer by their meaning: those that only say what is the default are
// left out.
func told(fields []hpack.HeaderField) string {
	var b []string
	for _, f := range fields {
		switch {
		case f.Name == "grpc-message" && f.Value == "", f.Name == "date":
			continue
		case f.Name == "grpc-status-details-bin":
			raw, err := base64.RawStdEncoding.DecodeString(f.Value)
			var s spb.Status
			if err == nil {
				err = proto.Unmarshal(raw, &s)
			}
			f.Value = fmt.Sprint(status.FromProto(&s).Details(), err)
		}
		b = append(b, f.Name+"="+f.Value)
	}
	return strings.Join(b, " ")
}

// What clients of the gRPC library never send.
func TestStrangeRequests_AreAnsweredAsByTheLibrarysServer(t *testing.T) {
	prefix := func(first byte, size int) string {
		p := rpc.Prefix(size, false)
		p[0] = first
		return string(p[:])
	}
	good := string(framed("a"))
	for _, c := range []struct {
		name   string
		fields []string
		body   string
	}{
		{"good", nil, good},
		{"no such content type", []string{"content-type", "text/plain"}, good},
		{"no content type", []string{"content-type", "-"}, good},
		{"a codec nobody knows", []string{"content-type", "application/grpc+json"}, good},
		{"GET", []string{":method", "GET"}, good},
		{"no authority", []string{":authority", "-"}, good},
		{"a host", []string{":authority", "-", "host", "y"}, good},
		{"two hosts", []string{"host", "y", "host", "z"}, good},
		{"no te", []string{"te", "-"}, good},
		{"malformed path", []string{":path", "/x"}, good},
		{"unknown service", []string{":path", "/x/y"}, good},
		{"unknown method", []string{":path", "/test.Script/y"}, good},
		{"time out of no unit", []string{"grpc-timeout", "5"}, good},
		{"time out of a strange unit", []string{"grpc-timeout", "5x"}, good},
		{"time out of no number", []string{"grpc-timeout", "xxS"}, good},
		{"a long time out", []string{"grpc-timeout", "123456789S"}, good},
		{"the longest time out", []string{"grpc-timeout", "99999999H"}, good},
		{"no time", []string{"grpc-timeout", "0n"}, good},
		{"no base64", []string{"a-bin", "?"}, good},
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
		{"half a prefix", nil, good[:3]},
		{"half a message", nil, good[:7]},
		{"two messages", nil, good + good},
		{"a message and a bit", nil, good + "\x00"},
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
					ask: func(_ context.Context, question string) (any, error) { return &text{Value: question}, nil },
				})
				p := serving(t, s, ways[0]).byHand(t)
				p.request(1, false, c.fields...)
				p.WriteData(1, true, []byte(c.body))
				told[i] = p.ended(1)
			}
			if told[0] != told[1] {
				t.Errorf("the library's server:\n%s\nours:\n%s", told[0], told[1])
			}
		})
	}
}
