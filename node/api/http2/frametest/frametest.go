// Package frametest provides an HTTP/2 client for tests that specify each frame, legal or not. It
// works on a socket or on byte slices. It does not track windows; package http2test does, for
// randomized tests.
//
// A Client is not safe for concurrent use.
package frametest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Client writes frames, and collects the responses by stream.
type Client struct {
	*http2.Framer
	// Wire holds the unsent bytes.
	Wire bytes.Buffer
	// Conn is nil without a socket. With one, each frame is sent at once, unless Hold is set.
	Conn net.Conn
	Hold bool

	Responses map[uint32]*Response
	Settings  map[http2.SettingID]uint32 // the server's
	GoAway    string                     // code and reason, or ""

	t       testing.TB
	block   bytes.Buffer
	encoder *hpack.Encoder
	decoder *hpack.Decoder
}

// Response is the response received on one stream.
type Response struct {
	HeaderBlocks [][]hpack.HeaderField
	Body         []byte
	Ended        bool // by the server, or by a reset
	// Reset is the code of a reset. NO_ERROR after a complete response is ignored, as it only stops
	// the client from sending.
	Reset string
}

// New returns a client without a socket that has written nothing.
func New(t testing.TB) *Client { return newClient(t, nil) }

// Open returns a client that has sent its preface on conn. Test cleanup closes conn.
func Open(t testing.TB, conn net.Conn, settings ...http2.Setting) *Client {
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute)) // if conn is closed, the next write fails
	return newClient(t, conn).WritePreface(settings...)
}

// Dial is Open on a new TCP connection.
func Dial(t testing.TB, address string, settings ...http2.Setting) *Client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return Open(t, conn, settings...)
}

func newClient(t testing.TB, conn net.Conn) *Client {
	c := &Client{t: t, Conn: conn, decoder: hpack.NewDecoder(4096, nil),
		Responses: map[uint32]*Response{}, Settings: map[http2.SettingID]uint32{}}
	c.Framer, c.encoder = http2.NewFramer(c, conn), hpack.NewEncoder(&c.block)
	c.AllowIllegalWrites = true
	return c
}

// WritePreface writes the preface, with these settings.
func (c *Client) WritePreface(settings ...http2.Setting) *Client {
	c.Wire.WriteString(http2.ClientPreface)
	c.check(c.WriteSettings(settings...))
	return c
}

// Write implements io.Writer for the Framer.
func (c *Client) Write(b []byte) (n int, err error) {
	c.Wire.Write(b)
	if c.Conn != nil && !c.Hold {
		_, err = c.Conn.Write(c.Sent())
	}
	return len(b), err
}

// Sent returns and clears the unsent bytes.
func (c *Client) Sent() []byte {
	defer func() { c.Wire = bytes.Buffer{} }()
	return c.Wire.Bytes()
}

// Flush sends all frames that were held, in one write.
func (c *Client) Flush() {
	c.t.Helper()
	_, err := c.Wire.WriteTo(c.Conn)
	c.check(err)
}

// Block encodes names and values as a header block.
func (c *Client) Block(fields ...string) []byte {
	c.block.Reset()
	for f := range slices.Chunk(fields, 2) {
		c.check(c.encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}))
	}
	return bytes.Clone(c.block.Bytes())
}

// Headers writes names and values, and nothing else.
func (c *Client) Headers(id uint32, end bool, fields ...string) {
	c.t.Helper()
	c.check(c.WriteHeaders(http2.HeadersFrameParam{
		StreamID: id, EndStream: end, EndHeaders: true, BlockFragment: c.Block(fields...)}))
}

// Begin writes the headers of a gRPC request. A field overrides the default of its name, and the
// value "-" omits it.
func (c *Client) Begin(id uint32, end bool, path string, fields ...string) {
	c.t.Helper()
	all := [][]string{{":method", "POST"}, {":scheme", "http"}, {":path", path}, {":authority", "a"},
		{"content-type", "application/grpc"}, {"te", "trailers"}}
	numDefaults := len(all)
	for f := range slices.Chunk(fields, 2) {
		if i := slices.IndexFunc(all[:numDefaults], func(u []string) bool { return u[0] == f[0] }); i >= 0 {
			all[i] = f
		} else {
			all = append(all, f)
		}
	}
	all = slices.DeleteFunc(all, func(f []string) bool { return f[1] == "-" })
	c.Headers(id, end, slices.Concat(all...)...)
}

// Data writes a part of a body, in as many frames as it needs.
func (c *Client) Data(id uint32, end bool, b []byte) {
	c.t.Helper()
	const maxFrameSize = 16 << 10
	for ; len(b) > maxFrameSize; b = b[maxFrameSize:] {
		c.check(c.WriteData(id, false, b[:maxFrameSize]))
	}
	c.check(c.WriteData(id, end, b))
}

// Call writes a whole gRPC request of one message.
func (c *Client) Call(id uint32, path, message string, fields ...string) {
	c.t.Helper()
	c.Begin(id, false, path, fields...)
	c.Data(id, true, Message(message))
}

// Message prepends gRPC's length prefix to an encoded message.
func Message(m string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(m))), m...)
}

// Each calls f for each frame of a server's output. The frame is valid only during the call.
func Each(t interface{ Fatalf(string, ...any) }, out []byte, f func(http2.Frame)) {
	for frames := http2.NewFramer(nil, bytes.NewReader(out)); ; {
		frame, err := frames.ReadFrame()
		if err == io.EOF {
			return
		} else if err != nil {
			t.Fatalf("the server's frames are invalid: %v", err)
		}
		f(frame)
	}
}

// Read processes complete frames, without acknowledging any.
func (c *Client) Read(out []byte) { Each(c.t, out, c.handleFrame) }

// Next reads a frame from the socket. It acknowledges settings and pings, and opens no window.
func (c *Client) Next() (http2.Frame, error) {
	c.Flush()
	f, err := c.ReadFrame()
	if err != nil {
		return nil, err
	}
	c.handleFrame(f)
	// Ignore write errors: a closed server's remaining output must still be read.
	if ping, ok := f.(*http2.PingFrame); ok && !ping.IsAck() {
		_ = c.WritePing(true, ping.Data)
	} else if settings, ok := f.(*http2.SettingsFrame); ok && !settings.IsAck() {
		_ = c.WriteSettingsAck()
	}
	return f, nil
}

// Await reads from the socket until the response or the connection ends.
func (c *Client) Await(id uint32) (a *Response, err error) {
	for a = c.answer(id); !a.Ended && err == nil; {
		_, err = c.Next()
	}
	return a, err
}

// Fields decodes a whole header block. The server's blocks must be decoded once each, in order.
func (c *Client) Fields(f *http2.HeadersFrame) []hpack.HeaderField {
	fields, err := c.decoder.DecodeFull(f.HeaderBlockFragment())
	c.check(err)
	return fields
}

func (c *Client) answer(id uint32) *Response {
	if c.Responses[id] == nil {
		c.Responses[id] = &Response{}
	}
	return c.Responses[id]
}

func (c *Client) handleFrame(f http2.Frame) {
	switch f := f.(type) {
	case *http2.SettingsFrame:
		for i := range f.NumSettings() {
			c.Settings[f.Setting(i).ID] = f.Setting(i).Val
		}
	case *http2.GoAwayFrame:
		c.GoAway = fmt.Sprintf("%v %s", f.ErrCode, f.DebugData())
	case *http2.HeadersFrame:
		a := c.openAnswer(f, f.StreamEnded())
		a.HeaderBlocks = append(a.HeaderBlocks, c.Fields(f))
	case *http2.DataFrame:
		a := c.openAnswer(f, f.StreamEnded())
		a.Body = append(a.Body, f.Data()...)
		if len(a.HeaderBlocks) != 1 {
			c.t.Errorf("stream %d has data after %d header blocks", f.StreamID, len(a.HeaderBlocks))
		}
	case *http2.RSTStreamFrame:
		if a := c.answer(f.StreamID); !a.Ended || f.ErrCode != http2.ErrCodeNo {
			a.Ended, a.Reset = true, f.ErrCode.String()
		}
	}
}

// openAnswer returns a frame's response, which must not have ended.
func (c *Client) openAnswer(f http2.Frame, endStream bool) *Response {
	a := c.answer(f.Header().StreamID)
	if a.Ended {
		c.t.Errorf("frame after the end of its stream: %v", f)
	}
	a.Ended = endStream
	return a
}

func (c *Client) check(err error) {
	if err != nil {
		c.t.Helper()
		c.t.Fatal(err)
	}
}

// End describes how the response ended, such as "status 0" or "reset CANCEL".
func (a *Response) End() string {
	for _, f := range slices.Concat(a.HeaderBlocks...) {
		if f.Name == "grpc-status" {
			return "status " + f.Value
		}
	}
	return "reset " + a.Reset
}

// String formats the header blocks, the body and any reset.
func (a *Response) String() string {
	if a == nil {
		return "nothing"
	}
	var parts []string
	for _, head := range a.HeaderBlocks {
		parts = append(parts, Text(head))
	}
	if len(a.Body) > 0 {
		parts = append(parts, fmt.Sprintf("%q", a.Body))
	}
	if a.Reset != "" {
		parts = append(parts, "reset "+a.Reset)
	}
	return strings.Join(parts, " | ")
}

// Text formats fields as name=value, omitting dates and empty messages.
func Text(fields []hpack.HeaderField) string {
	var parts []string
	for _, f := range fields {
		if f.Name != "date" && (f.Name != "grpc-message" || f.Value != "") {
			parts = append(parts, f.Name+"="+f.Value)
		}
	}
	return strings.Join(parts, " ")
}
