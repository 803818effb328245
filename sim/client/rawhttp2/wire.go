package rawhttp2

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"

	"github.com/detcd/detcd/node/api/http2"
)

// Constants of RFC 9113.
const (
	maxFrame, defaultWindow                        = 1 << 14, 1<<16 - 1
	flagEnd, flagAck, flagEndHeaders, flagPriority = 1, 1, 4, 0x20
)

// frameTypes are in the order of their numbers.
var frameTypes = []string{"DATA", "HEADERS", "PRIORITY", "RST", "SETTINGS", "PUSH_PROMISE", "PING",
	"GOAWAY", "WINDOW_UPDATE", "CONTINUATION", "UNKNOWN"}

// wire is the client's state of a connection.
type wire struct {
	out     []byte // unsent bytes
	cutRate int    // permille of writes that are split
	decoder *hpack.Decoder
	block   []byte // an incomplete header block
	ends    bool   // that block ends its stream
	pings   []byte // unacknowledged payloads
	muted   bool   // the client acknowledges no pings

	// window is the receive window of each stream, and owed the used part of the connection's.
	window, usualWindow, owed int
	// withholds is set while the client does not refill the connection's window.
	withholds bool

	nextID             uint32
	streams            []*stream
	current, bystander *stream
}

// stream is the client's side of a request.
type stream struct {
	id         uint32
	path       string
	plain      bool // it is not gRPC
	sent, body []byte
	owed       int // the used part of its window
	// ended is set if the server has ended the stream, and cancelled if the client has.
	ended, cancelled bool
	// quiet leaves a correct response out of server.received.
	quiet    bool
	want     *pb.RangeResponse
	watchers []watcher
}

// dial opens a new connection, on which the client has written nothing.
func (c *conversation) dial(args []string) {
	c.connect(!slices.Contains(args, "grpc"))
	c.wire = wire{nextID: 1, current: &stream{}, decoder: hpack.NewDecoder(4096, nil),
		cutRate:     []int{0, 500, 900}[c.rng.Intn(3)],
		usualWindow: []int{defaultWindow, 3000, 200}[c.rng.Intn(3)]}
}

func (w *wire) frame(kind string, flags byte, id uint32, payload []byte) {
	number := slices.Index(frameTypes, kind)
	if number < 0 {
		panic("exchange: unknown command " + kind)
	}
	w.out = binary.BigEndian.AppendUint32(w.out, uint32(len(payload)<<8|number))
	w.out = binary.BigEndian.AppendUint32(append(w.out, flags), id)
	w.out = append(w.out, payload...)
}

func (w *wire) setWindow(n int) {
	w.window = n
	w.frame("SETTINGS", 0, 0, binary.BigEndian.AppendUint32([]byte{0, 4}, uint32(n)))
}

func (w *wire) cancel(s *stream) {
	if !s.ended && !s.cancelled {
		s.cancelled = true
		w.frame("RST", 0, s.id, []byte{0, 0, 0, byte(http2.Cancel)})
	}
}

// acknowledge answers pings and refills the windows. It reports whether it wrote a frame.
func (w *wire) acknowledge() bool {
	grant := func(id uint32, owed *int) {
		if *owed > 0 {
			w.frame("WINDOW_UPDATE", 0, id, binary.BigEndian.AppendUint32(nil, uint32(*owed)))
			*owed = 0
		}
	}
	if !w.withholds {
		grant(0, &w.owed)
	}
	for _, s := range w.streams {
		grant(s.id, &s.owed)
	}
	for ping := range slices.Chunk(w.pings, 8) {
		w.frame("PING", flagAck, 0, ping)
	}
	w.pings = nil
	return len(w.out) > 0
}

// note records a part of a response. s is nil for the connection, or a stream that was not opened.
func (c *conversation) note(s *stream, format string, args ...any) {
	item := fmt.Sprintf(format, args...)
	switch {
	case s == nil:
	case s == c.bystander:
		item = "bystander " + item
	case s.cancelled, s.quiet && (item == "keys" || item == "OK: "):
		return
	}
	c.received = append(c.received, item)
}

// read describes the server's frames.
func (c *conversation) read(b []byte) {
	for len(b) > 0 {
		size := int(binary.BigEndian.Uint32(b) >> 8)
		if size > maxFrame {
			c.note(nil, "a frame of %d bytes", size)
		}
		c.readFrame(frameTypes[b[3]], b[4], binary.BigEndian.Uint32(b[5:]), b[9:9+size])
		b = b[9+size:]
	}
}

func (c *conversation) readFrame(kind string, flags byte, id uint32, p []byte) {
	var s *stream
	if i := slices.IndexFunc(c.streams, func(s *stream) bool { return s.id == id }); i >= 0 {
		s = c.streams[i]
	}
	switch {
	case kind == "WINDOW_UPDATE", kind == "SETTINGS" && flags == 0:
	case kind == "SETTINGS":
		c.note(nil, "ack")
	case kind == "PING" && flags == flagAck:
		c.note(nil, "pong %s", p)
	case kind == "PING" && c.muted:
		c.note(nil, "PING")
	case kind == "PING":
		c.pings = append(c.pings, p...)
	case kind == "GOAWAY":
		c.note(nil, "GOAWAY %v", http2.Code(binary.BigEndian.Uint32(p[4:])))
		c.last = true
	case kind == "RST":
		// After a response, NO_ERROR only stops the rest of the request, if that is still to come.
		code := http2.Code(binary.BigEndian.Uint32(p))
		if s == nil || !s.ended || code != http2.NoError {
			c.note(s, "RST %v", code)
		}
		if s != nil {
			s.ended = true
		}
	case s == nil || s.ended:
		c.note(nil, "%s on the closed stream %d", kind, id)
	case kind == "DATA":
		c.readData(s, p)
		c.endIf(s, flags&flagEnd != 0)
	default:
		if kind == "HEADERS" {
			c.ends = flags&flagEnd != 0
		}
		c.block = append(c.block, p...)
		if flags&flagEndHeaders != 0 {
			c.readBlock(s)
			c.endIf(s, c.ends)
		}
	}
}

func (c *conversation) endIf(s *stream, end bool) {
	s.ended = end
	switch {
	case !end || len(s.body) == 0:
	case s.plain && bytes.Equal(s.body, s.sent):
		c.note(s, "body")
	case s.plain && bytes.HasPrefix(s.sent, s.body):
		c.note(s, "body in part")
	default:
		c.note(s, "%d stray bytes", len(s.body))
	}
}

func (c *conversation) readData(s *stream, p []byte) {
	c.owed += len(p)
	s.owed += len(p)
	if len(p) > 0 && (c.owed > defaultWindow || s.owed > c.window) {
		c.note(nil, "DATA beyond a window")
	}
	s.body = append(s.body, p...)
	for !s.plain && len(s.body) >= 5 {
		end := 5 + int(binary.BigEndian.Uint32(s.body[1:]))
		if len(s.body) < end {
			return
		}
		message := s.body[5:end]
		if s.body[0] == 1 {
			r := must(encoding.GetCompressor("gzip").Decompress(bytes.NewReader(message)))
			message = must(io.ReadAll(r))
		}
		s.body = s.body[end:]
		c.readMessage(s, message)
	}
}

func (c *conversation) readBlock(s *stream) {
	fields, err := c.decoder.DecodeFull(c.block)
	if err != nil {
		c.note(nil, "%v", err)
	}
	c.block = nil
	var code, text string
	for _, f := range fields {
		switch {
		case f.Name == ":status" && f.Value != "200":
			c.note(s, "HTTP %s", f.Value)
		case f.Name == "grpc-status":
			code = f.Value
		case f.Name == "grpc-message":
			text, _ = url.PathUnescape(f.Value) // empty if it is not escaped properly
		case f.Name == "grpc-status-details-bin":
			c.note(s, "details")
		case strings.HasPrefix(f.Name, "echo"):
			c.note(s, "%s=%.8s/%d", f.Name, f.Value, len(f.Value))
		}
	}
	if n, err := strconv.Atoi(code); err == nil {
		// Protobuf's errors have a different kind of space in each binary.
		c.note(s, "%v: %s", codes.Code(n), strings.ReplaceAll(text, "\u00a0", " "))
	}
}
