package http2

import (
	"strconv"

	"golang.org/x/net/http2/hpack"
)

// Request is what a request begins with. Its strings stay valid; Fields is valid as long as the
// event is.
type Request struct {
	Method, Scheme, Authority, Path string
	// HasAuthority says that :authority was there, if only an empty one.
	HasAuthority bool
	// Length is the body's length as the client has declared it, or -1. A body of another length
	// aborts the request.
	Length int64
	// Fields are the header fields, in order, the four above aside.
	Fields []hpack.HeaderField
}

// block is a header block (RFC 9113, section 4.3). Whatever comes of it, it must be decoded:
// later blocks refer to it.
type block struct {
	open   bool // CONTINUATION follows
	end    bool // END_STREAM: no body follows
	stream uint32
	fate   fate

	request Request // without its fields
	regular bool    // a field that is no pseudo-header has come
	bad     bool    // malformed (RFC 9113, section 8.1.1)
	odd     bool    // malformed, but see Config.Lenient
	large   bool    // larger than Config.MaxHeaderBytes
	listed  int     // its size as a header list
	coded   int     // and as bytes that have come
	// Its fields are in the batch from start on. Those of a block in several frames, which may come
	// by several reads, are kept here.
	start  int
	pieces bool
	kept   []hpack.HeaderField
}

// fate is what becomes of a header block once it is complete.
type fate uint8

const (
	begins  fate = iota // it is a request
	trails              // it is the trailers of one
	ignored             // it was under way when the request was reset, or the connection was to end
	late                // the client had ended its part of the request
	lost                // the same, and the request is over: the client has lost count
)

// fateOf finds it for the stream that the block belongs to. A new stream is open from then on.
func (c *Conn) fateOf(id uint32) fate {
	if id > c.streams.last {
		c.streams.opened(id)
		if c.goodbye.final {
			return ignored
		}
		return begins
	}
	s := c.streams.find(id)
	switch {
	case s != nil && s.ended, (s == nil || s.aborted) && c.excused(id):
		return ignored
	case s == nil:
		return lost
	case s.heardAll || s.aborted:
		return late
	}
	return trails
}

func (c *Conn) handleHeaders(h header, p []byte) {
	id := h.stream
	if id%2 == 0 {
		c.fail(ProtocolError, "HEADERS with an invalid client stream ID")
		return
	}
	padding := 0
	if h.flags&flagPadded != 0 {
		if len(p) == 0 {
			c.fail(FrameSizeError, "HEADERS without its padding")
			return
		}
		padding, p = int(p[0]), p[1:]
	}
	itself := false // a stream that depends on itself; all else about priorities is ignored
	if h.flags&flagPriority != 0 {
		if len(p) < 5 {
			c.fail(FrameSizeError, "HEADERS without its priority")
			return
		}
		itself = dependsOn(p) == id
		p = p[5:]
	}
	if padding > len(p) {
		c.fail(ProtocolError, "more padding than payload")
		return
	}
	c.block = block{
		open: true, end: h.flags&flagEndStream != 0, stream: id, fate: c.fateOf(id), bad: itself,
		request: Request{Length: -1}, start: len(c.in.fields), pieces: h.flags&flagEndHeaders == 0,
	}
	c.decoder.SetEmitEnabled(true)
	c.decode(h, p[:len(p)-padding])
}

func (c *Conn) handleContinuation(h header, p []byte) {
	// The decoder moves a field that is not complete each time.
	c.charge(1 + c.block.coded/maxFrame)
	c.decode(h, p)
}

func (c *Conn) decode(h header, p []byte) {
	// A list is at least as large as what it was coded in, strange coders aside.
	if c.block.coded += len(p); c.block.coded > 2*c.config.MaxHeaderBytes {
		c.fail(EnhanceYourCalm, "a header block is too large")
	}
	if c.err != nil {
		return
	}
	_, err := c.decoder.Write(p)
	if err == nil && h.flags&flagEndHeaders != 0 {
		c.block.open = false
		err = c.decoder.Close()
	}
	if err != nil {
		c.fail(CompressionError, err.Error())
		return
	}
	if !c.block.open {
		c.endBlock()
		c.block = block{}
	}
}

// addField is called by the decoder for each field.
func (c *Conn) addField(f hpack.HeaderField) {
	b := &c.block
	if b.listed += int(f.Size()); b.listed > c.config.MaxHeaderBytes {
		b.large = true
		c.decoder.SetEmitEnabled(false) // it goes on for the sake of its table
		return
	}
	if b.bad || b.fate > trails {
		return
	}
	if f.IsPseudo() {
		b.bad = b.regular || b.fate == trails || !b.request.set(f) || !validValue(f.Value)
		return
	}
	b.regular = true
	if !validName(f.Name) || !validValue(f.Value) || f.Name == "connection" {
		b.bad = true
		return
	}
	b.odd = b.odd || !allowed(f)
	if f.Name == "content-length" && b.fate == begins {
		n, err := strconv.ParseUint(f.Value, 10, 63)
		if err != nil || b.request.Length >= 0 && b.request.Length != int64(n) {
			b.bad = true
			return
		}
		b.request.Length = int64(n)
	}
	if b.pieces {
		b.kept = append(b.kept, f)
	} else {
		c.in.fields = append(c.in.fields, f)
	}
}

// endBlock deals with a whole header block.
func (c *Conn) endBlock() {
	b := &c.block
	id := b.stream
	if b.pieces {
		b.start = len(c.in.fields)
		c.in.fields = append(c.in.fields, b.kept...)
		b.kept = nil
	}
	fields := c.in.fields[b.start:len(c.in.fields):len(c.in.fields)]
	if b.fate != begins {
		b.fate = c.fateOf(id) // the owner may have ended the request since the block began
	}
	switch b.fate {
	case ignored:
		c.charge(1)
	case late:
		c.abort(c.streams.find(id), StreamClosed)
	case lost:
		if c.streams.skipped(id) {
			c.fail(ProtocolError, "stream ID is lower than the previous one")
		} else {
			c.fail(StreamClosed, "HEADERS on a closed stream")
		}
	case trails:
		s := c.streams.find(id)
		if b.bad || b.odd || b.large || !b.end || !s.fits(0, true) {
			c.abort(s, ProtocolError)
			return
		}
		s.heardAll = true
		c.in.Events = append(c.in.Events,
			Event{Kind: Trailers, End: true, Stream: s.Stream, Fields: fields})
	case begins:
		c.begin(fields)
	}
}

// begin begins a request, if it is valid and there is room for it.
func (c *Conn) begin(fields []hpack.HeaderField) {
	b := &c.block
	id := b.stream
	switch r := &b.request; {
	case !b.large && c.malformed(fields):
		c.refuse(id, ProtocolError)
	case !c.streams.room(c.config.MaxStreams), c.out.waiting >= c.config.MaxWaiting:
		c.refuse(id, RefusedStream)
	case b.large:
		c.charge(1)
		c.sendHeaders(id, tooLargeBlock, true)
		if !b.end {
			c.refuse(id, NoError)
		}
	default:
		c.earn()
		s := c.streams.add(id)
		s.heardAll = b.end
		s.missing = r.Length
		s.quota = inbound{left: c.config.InitialWindow, window: c.config.InitialWindow}
		s.window = c.out.firstWindow
		r.Fields = fields
		c.in.requests = append(c.in.requests, *r)
		c.in.Events = append(c.in.Events, Event{Kind: Begin, End: b.end, Stream: s.Stream,
			Request: &c.in.requests[len(c.in.requests)-1]})
	}
}

// malformed says whether the header block, which has these fields, is no request.
func (c *Conn) malformed(fields []hpack.HeaderField) bool {
	b, r := &c.block, &c.block.request
	if b.bad || !r.complete() || b.end && r.Length > 0 {
		return true
	}
	odd := b.odd || r.Scheme == "" && r.Method != "CONNECT"
	return odd && (c.config.Lenient == nil || !c.config.Lenient(fields))
}

var tooLargeBlock = AppendField(nil, ":status", "431")

// refuse resets a request that has never begun for the owner.
func (c *Conn) refuse(id uint32, code Code) {
	c.charge(1)
	if !c.block.end {
		c.streams.pardon(id)
	}
	c.sendReset(id, code)
}

// set sets a pseudo-header (RFC 9113, section 8.3). It returns false for one that is unknown,
// repeated or empty.
func (r *Request) set(f hpack.HeaderField) bool {
	var to *string
	switch f.Name {
	case ":method":
		to = &r.Method
	case ":scheme":
		to = &r.Scheme
	case ":authority":
		to, r.HasAuthority = &r.Authority, true
	case ":path":
		to = &r.Path
	default:
		return false
	}
	if *to != "" || f.Value == "" && to != &r.Authority {
		return false
	}
	*to = f.Value
	return true
}

// complete says whether the pseudo-headers are there that the method needs, :scheme aside.
func (r *Request) complete() bool {
	if r.Method == "CONNECT" {
		return r.Authority != "" && r.Scheme == "" && r.Path == ""
	}
	return r.Method != "" && r.Path != ""
}

// allowed is false for fields that belong to a connection of HTTP/1 (RFC 9113, section 8.2.2).
func allowed(f hpack.HeaderField) bool {
	switch f.Name {
	case "proxy-connection", "keep-alive", "transfer-encoding", "upgrade":
		return false
	case "te":
		return f.Value == "trailers"
	}
	return true
}

// badInName marks the bytes that no field's name has (RFC 9113, section 8.2.1).
var badInName = func() (bad [256]bool) {
	for i := range bad {
		bad[i] = i <= ' ' || i >= 'A' && i <= 'Z' || i >= 0x7f || i == ':'
	}
	return bad
}()

func validName(s string) bool {
	for i := range len(s) {
		if badInName[s[i]] {
			return false
		}
	}
	return s != ""
}

// validValue lets blanks around a value through, which the RFC forbids. The gRPC library's server
// does so, too, and metadata may have them.
func validValue(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' && c != '\t' || c == 0x7f {
			return false
		}
	}
	return true
}
