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

// headerBlock is a header block (RFC 9113, section 4.3). Whatever comes of it, it must be decoded:
// later blocks refer to it.
type headerBlock struct {
	open      bool // CONTINUATION follows
	endStream bool // END_STREAM: no body follows
	stream    uint32
	kind      blockKind

	request      Request // without its fields
	sawRegular   bool    // a field that is no pseudo-header has come
	malformed    bool    // malformed (RFC 9113, section 8.1.1)
	needsLenient bool    // malformed, but see Config.Lenient
	tooLarge     bool    // larger than Config.MaxHeaderBytes
	listSize     int     // its size as a header list
	encodedSize  int     // and as bytes that have come
	// Its fields are in the batch from start on. Those of a block in several frames, which may come
	// by several reads, are kept here.
	start       int
	split       bool
	splitFields []hpack.HeaderField
}

// blockKind is what becomes of a header block once it is complete.
type blockKind uint8

const (
	blockRequest  blockKind = iota // it is a request
	blockTrailers                  // it is the trailers of one
	blockIgnored                   // it was under way when the request was reset, or the connection was to end
	blockAfterEnd                  // the client had ended its part of the request
	blockOnClosed                  // the same, and the request is over: the client has lost count
)

// classifyBlock finds it for the stream that the block belongs to. A new stream is open from then on.
func (c *Conn) classifyBlock(id uint32) blockKind {
	if id > c.streams.lastID {
		c.streams.recordOpened(id)
		if c.shutdown.finalSent {
			return blockIgnored
		}
		return blockRequest
	}
	s := c.streams.find(id)
	switch {
	case s != nil && s.responseEnded, (s == nil || s.aborted) && c.toleratesFrames(id):
		return blockIgnored
	case s == nil:
		return blockOnClosed
	case s.requestEnded || s.aborted:
		return blockAfterEnd
	}
	return blockTrailers
}

func (c *Conn) handleHeaders(h frameHeader, p []byte) {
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
	selfDependent := false // a stream that depends on itself; all else about priorities is ignored
	if h.flags&flagPriority != 0 {
		if len(p) < 5 {
			c.fail(FrameSizeError, "HEADERS without its priority")
			return
		}
		selfDependent = streamDependency(p) == id
		p = p[5:]
	}
	if padding > len(p) {
		c.fail(ProtocolError, "more padding than payload")
		return
	}
	c.block = headerBlock{
		open: true, endStream: h.flags&flagEndStream != 0, stream: id, kind: c.classifyBlock(id), malformed: selfDependent,
		request: Request{Length: -1}, start: len(c.batch.fields), split: h.flags&flagEndHeaders == 0,
	}
	c.decoder.SetEmitEnabled(true)
	c.decodeFragment(h, p[:len(p)-padding])
}

func (c *Conn) handleContinuation(h frameHeader, p []byte) {
	// The decoder moves a field that is not complete each time.
	c.charge(1 + c.block.encodedSize/maxFrameSize)
	c.decodeFragment(h, p)
}

func (c *Conn) decodeFragment(h frameHeader, p []byte) {
	// A list is at least as large as what it was coded in, strange coders aside.
	if c.block.encodedSize += len(p); c.block.encodedSize > 2*c.config.MaxHeaderBytes {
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
		c.block = headerBlock{}
	}
}

// addField is called by the decoder for each field.
func (c *Conn) addField(f hpack.HeaderField) {
	b := &c.block
	if b.listSize += int(f.Size()); b.listSize > c.config.MaxHeaderBytes {
		b.tooLarge = true
		c.decoder.SetEmitEnabled(false) // it goes on for the sake of its table
		return
	}
	if b.malformed || b.kind > blockTrailers {
		return
	}
	if f.IsPseudo() {
		b.malformed = b.sawRegular || b.kind == blockTrailers || !b.request.setPseudoHeader(f) || !validValue(f.Value)
		return
	}
	b.sawRegular = true
	if !validName(f.Name) || !validValue(f.Value) || f.Name == "connection" {
		b.malformed = true
		return
	}
	b.needsLenient = b.needsLenient || !allowedInHTTP2(f)
	if f.Name == "content-length" && b.kind == blockRequest {
		n, err := strconv.ParseUint(f.Value, 10, 63)
		if err != nil || b.request.Length >= 0 && b.request.Length != int64(n) {
			b.malformed = true
			return
		}
		b.request.Length = int64(n)
	}
	if b.split {
		b.splitFields = append(b.splitFields, f)
	} else {
		c.batch.fields = append(c.batch.fields, f)
	}
}

// endBlock deals with a whole header block.
func (c *Conn) endBlock() {
	b := &c.block
	id := b.stream
	if b.split {
		b.start = len(c.batch.fields)
		c.batch.fields = append(c.batch.fields, b.splitFields...)
		b.splitFields = nil
	}
	fields := c.batch.fields[b.start:len(c.batch.fields):len(c.batch.fields)]
	if b.kind != blockRequest {
		b.kind = c.classifyBlock(id) // the owner may have ended the request since the block began
	}
	switch b.kind {
	case blockIgnored:
		c.charge(1)
	case blockAfterEnd:
		c.abort(c.streams.find(id), StreamClosed)
	case blockOnClosed:
		if c.streams.skipped(id) {
			c.fail(ProtocolError, "stream ID is lower than the previous one")
		} else {
			c.fail(StreamClosed, "HEADERS on a closed stream")
		}
	case blockTrailers:
		s := c.streams.find(id)
		if b.malformed || b.needsLenient || b.tooLarge || !b.endStream || !s.countBody(0, true) {
			c.abort(s, ProtocolError)
			return
		}
		s.requestEnded = true
		c.batch.Events = append(c.batch.Events,
			Event{Kind: Trailers, End: true, Stream: s.Stream, Fields: fields})
	case blockRequest:
		c.beginRequest(fields)
	}
}

// beginRequest begins a request, if it is valid and there is room for it.
func (c *Conn) beginRequest(fields []hpack.HeaderField) {
	b := &c.block
	id := b.stream
	switch r := &b.request; {
	case !b.tooLarge && c.malformed(fields):
		c.refuse(id, ProtocolError)
	case !c.streams.belowLimit(c.config.MaxStreams), c.out.queuedBytes >= c.config.MaxWaiting:
		c.refuse(id, RefusedStream)
	case b.tooLarge:
		c.charge(1)
		c.sendHeaders(id, tooLargeBlock, true)
		if !b.endStream {
			c.refuse(id, NoError)
		}
	default:
		c.addCredit()
		s := c.streams.add(id)
		s.requestEnded = b.endStream
		s.bodyRemaining = r.Length
		s.recv = recvFlow{available: c.config.InitialWindow, window: c.config.InitialWindow}
		s.sendWindow = c.out.initialWindow
		r.Fields = fields
		c.batch.requests = append(c.batch.requests, *r)
		c.batch.Events = append(c.batch.Events, Event{Kind: Begin, End: b.endStream, Stream: s.Stream,
			Request: &c.batch.requests[len(c.batch.requests)-1]})
	}
}

// malformed says whether the header block, which has these fields, is no request.
func (c *Conn) malformed(fields []hpack.HeaderField) bool {
	b, r := &c.block, &c.block.request
	if b.malformed || !r.hasRequiredPseudoHeaders() || b.endStream && r.Length > 0 {
		return true
	}
	needsLenient := b.needsLenient || r.Scheme == "" && r.Method != "CONNECT"
	return needsLenient && (c.config.Lenient == nil || !c.config.Lenient(fields))
}

var tooLargeBlock = AppendField(nil, ":status", "431")

// refuse resets a request that has never begun for the owner.
func (c *Conn) refuse(id uint32, code Code) {
	c.charge(1)
	if !c.block.endStream {
		c.streams.recordReset(id)
	}
	c.sendReset(id, code)
}

// setPseudoHeader sets a pseudo-header (RFC 9113, section 8.3). It returns false for one that is unknown,
// repeated or empty.
func (r *Request) setPseudoHeader(f hpack.HeaderField) bool {
	var field *string
	switch f.Name {
	case ":method":
		field = &r.Method
	case ":scheme":
		field = &r.Scheme
	case ":authority":
		field, r.HasAuthority = &r.Authority, true
	case ":path":
		field = &r.Path
	default:
		return false
	}
	if *field != "" || f.Value == "" && field != &r.Authority {
		return false
	}
	*field = f.Value
	return true
}

// hasRequiredPseudoHeaders says whether the pseudo-headers are there that the method needs, :scheme aside.
func (r *Request) hasRequiredPseudoHeaders() bool {
	if r.Method == "CONNECT" {
		return r.Authority != "" && r.Scheme == "" && r.Path == ""
	}
	return r.Method != "" && r.Path != ""
}

// allowedInHTTP2 is false for fields that belong to a connection of HTTP/1 (RFC 9113, section 8.2.2).
func allowedInHTTP2(f hpack.HeaderField) bool {
	switch f.Name {
	case "proxy-connection", "keep-alive", "transfer-encoding", "upgrade":
		return false
	case "te":
		return f.Value == "trailers"
	}
	return true
}

// invalidNameByte marks the bytes that no field's name has (RFC 9113, section 8.2.1).
var invalidNameByte = func() (bad [256]bool) {
	for i := range bad {
		bad[i] = i <= ' ' || i >= 'A' && i <= 'Z' || i >= 0x7f || i == ':'
	}
	return bad
}()

func validName(s string) bool {
	for i := range len(s) {
		if invalidNameByte[s[i]] {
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
