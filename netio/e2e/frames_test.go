package e2e

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"
)

// frameClient speaks HTTP/2 frame by frame, as clients in other languages do where Go's does not.
type frameClient struct {
	*http2.Framer
	t       testing.TB
	conn    net.Conn
	unsent  bytes.Buffer
	block   bytes.Buffer
	encoder *hpack.Encoder
	next    uint32 // the number of the next stream
	// settings are those that the server has begun with.
	settings map[http2.SettingID]uint32
	answers  map[uint32]*frameAnswer
}

// frameAnswer is what has come on a stream.
type frameAnswer struct {
	body []byte
	// end is "status 0" or "reset CANCEL", for example; empty: it has not come.
	end string
}

// dialFrames connects to a member without TLS, with so large a window for each stream.
func dialFrames(t testing.TB, m *member, window uint32) *frameClient {
	t.Helper()
	conn, err := net.Dial("tcp", m.client)
	if err != nil {
		t.Fatal(err)
	}
	return newFrameClient(t, conn, window)
}

// newFrameClient exchanges settings. The window of the connection is wide.
func newFrameClient(t testing.TB, conn net.Conn, window uint32) *frameClient {
	t.Helper()
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	c := &frameClient{t: t, conn: conn, next: 1, settings: map[http2.SettingID]uint32{}, answers: map[uint32]*frameAnswer{}}
	c.Framer, c.encoder = http2.NewFramer(&c.unsent, conn), hpack.NewEncoder(&c.block)
	c.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.unsent.WriteString(http2.ClientPreface)
	c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	c.flush()
	f, err := c.ReadFrame()
	if err != nil {
		t.Fatal(err)
	}
	f.(*http2.SettingsFrame).ForeachSetting(func(s http2.Setting) error {
		c.settings[s.ID] = s.Val
		return nil
	})
	c.WriteSettingsAck()
	c.WriteWindowUpdate(0, 1<<30)
	return c
}

// flush sends all frames that were written, at once.
func (c *frameClient) flush() {
	c.t.Helper()
	if _, err := c.unsent.WriteTo(c.conn); err != nil {
		c.t.Fatal(err)
	}
}

// open begins a stream. Its fields replace the usual ones of their names, and "-" leaves one out.
func (c *frameClient) open(method string, fields ...string) uint32 {
	all := []string{":method", "POST", ":scheme", "http", ":path", "/etcdserverpb." + method, ":authority", "member",
		"content-type", "application/grpc", "te", "trailers"}
	for f := range slices.Chunk(fields, 2) {
		if at := slices.Index(all, f[0]); at >= 0 {
			all[at+1] = f[1]
		} else {
			all = append(all, f...)
		}
	}
	c.block.Reset()
	for f := range slices.Chunk(all, 2) {
		if f[1] != "-" {
			c.encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
		}
	}
	id := c.next
	c.next += 2
	c.answers[id] = &frameAnswer{}
	c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: c.block.Bytes()})
	return id
}

// send writes a small message.
func (c *frameClient) send(id uint32, m proto.Message, end bool) {
	b, err := proto.Marshal(m)
	if err != nil {
		c.t.Fatal(err)
	}
	c.WriteData(id, end, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(b))), b...))
}

// call writes a whole request.
func (c *frameClient) call(method string, m proto.Message, fields ...string) uint32 {
	id := c.open(method, fields...)
	c.send(id, m, true)
	return id
}

// answer sends what was written, and reads until the stream has ended.
func (c *frameClient) answer(id uint32) *frameAnswer {
	c.t.Helper()
	for c.flush(); c.answers[id].end == ""; c.flush() {
		f, err := c.ReadFrame()
		if err != nil {
			c.t.Fatalf("stream %d has no answer: %v", id, err)
		}
		c.take(f)
	}
	return c.answers[id]
}

func (c *frameClient) take(f http2.Frame) {
	c.t.Helper()
	a := c.answers[f.Header().StreamID]
	switch f := f.(type) {
	case *http2.GoAwayFrame:
		c.t.Fatalf("the connection ends: %v %s", f.ErrCode, f.DebugData())
	case *http2.PingFrame:
		if !f.IsAck() {
			c.WritePing(true, f.Data)
		}
	case *http2.DataFrame:
		a.body = append(a.body, f.Data()...)
	case *http2.RSTStreamFrame:
		if a.end == "" {
			a.end = "reset " + f.ErrCode.String()
		}
	case *http2.MetaHeadersFrame:
		for _, field := range f.Fields {
			if field.Name == "grpc-status" {
				a.end = "status " + field.Value
			}
		}
	}
}

// succeeds wants the status OK for a call.
func (c *frameClient) succeeds(what string, id uint32) *frameAnswer {
	c.t.Helper()
	a := c.answer(id)
	if a.end != "status 0" {
		c.t.Errorf("%s ends with %s", what, a.end)
	}
	return a
}
