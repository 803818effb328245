package http2

import (
	"strconv"

	"golang.org/x/net/http2/hpack"
)

// Request is a request's header. Its strings stay valid, but Fields is valid only as long as the
// event.
type Request struct {
	Method, Scheme, Authority, Path string
	// HasAuthority reports whether :authority was present, even if empty.
	HasAuthority bool
	// Length is the declared content-length, or -1. A body of another length aborts the request.
	Length int64
	// Fields are the regular header fields, in order.
	Fields []hpack.HeaderField
}

// headerBlock is a header block being decoded (RFC 9113, section 4.3). Even an ignored block must
// be decoded, as it updates the HPACK table.
type headerBlock struct {
	open      bool // CONTINUATION follows
	endStream bool // no body follows
	stream    uint32
	kind      blockKind

	request      Request // without Fields
	sawRegular   bool    // a regular field has been decoded
	malformed    bool    // RFC 9113, section 8.1.1
	needsLenient bool    // malformed, unless Config.Lenient accepts it
	tooLarge     bool    // exceeds Config.MaxHeaderBytes
	listSize     int     // decoded header list size
	encodedSize  int     // bytes received
	// start is the index of the first field in the batch. A block that is split over frames may
	// span reads, so it collects its fields in splitFields instead.
	start       int
	split       bool
	splitFields []hpack.HeaderField
}

// blockKind determines how a complete header block is handled.
type blockKind uint8

const (
	blockRequest  blockKind = iota // opens a stream
	blockTrailers                  // ends a request
	blockIgnored                   // was in flight at a reset or the final GOAWAY
	blockAfterEnd                  // follows the client's half-close or reset
	blockOnClosed                  // is for a closed stream
)

// classifyBlock returns the kind of a header block on stream id. It records a new id as opened.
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
	selfDependent := false // priorities are otherwise ignored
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
	// The decoder copies an incomplete field on each write.
	c.charge(1 + c.block.encodedSize/maxFrameSize)
	c.decodeFragment(h, p)
}

func (c *Conn) decodeFragment(h frameHeader, p []byte) {
	// A reasonable encoder never makes a block larger than its header list.
	c.block.encodedSize += len(p)
	if c.block.encodedSize > 2*c.config.MaxHeaderBytes {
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

// addField is the HPACK decoder's callback.
func (c *Conn) addField(f hpack.HeaderField) {
	b := &c.block
	b.listSize += int(f.Size())
	if b.listSize > c.config.MaxHeaderBytes {
		b.tooLarge = true
		c.decoder.SetEmitEnabled(false) // decoding continues, to update the table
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

// endBlock handles a complete header block.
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

// beginRequest opens a stream and emits Begin, if the request is valid and within the limits.
func (c *Conn) beginRequest(fields []hpack.HeaderField) {
	b := &c.block
	id := b.stream
	switch r := &b.request; {
	case !b.tooLarge && c.malformed(fields):
		c.refuse(id, ProtocolError)
	case !c.streams.belowLimit(c.config.MaxStreams), c.out.queuedBytes >= c.config.MaxQueuedBytes:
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

// malformed reports whether the current header block is an invalid request.
func (c *Conn) malformed(fields []hpack.HeaderField) bool {
	b, r := &c.block, &c.block.request
	if b.malformed || !r.hasRequiredPseudoHeaders() || b.endStream && r.Length > 0 {
		return true
	}
	needsLenient := b.needsLenient || r.Scheme == "" && r.Method != "CONNECT"
	return needsLenient && (c.config.Lenient == nil || !c.config.Lenient(fields))
}

var tooLargeBlock = AppendField(nil, ":status", "431")

// refuse resets a stream that the owner has not seen.
func (c *Conn) refuse(id uint32, code Code) {
	c.charge(1)
	if !c.block.endStream {
		c.streams.recordReset(id)
	}
	c.sendReset(id, code)
}

// setPseudoHeader sets a pseudo-header (RFC 9113, section 8.3). It returns false if the field is
// unknown, repeated or empty. Only :authority may be empty.
func (r *Request) setPseudoHeader(f hpack.HeaderField) bool {
	var field *string
	switch f.Name {
	case ":method":
		field = &r.Method
	case ":scheme":
		field = &r.Scheme
	case ":authority":
		if r.HasAuthority {
			return false
		}
		field = &r.Authority
		r.HasAuthority = true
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

// hasRequiredPseudoHeaders reports whether the method's pseudo-headers are present. It does not
// require :scheme, which Conn.malformed checks.
func (r *Request) hasRequiredPseudoHeaders() bool {
	if r.Method == "CONNECT" {
		return r.Authority != "" && r.Scheme == "" && r.Path == ""
	}
	return r.Method != "" && r.Path != ""
}

// allowedInHTTP2 returns false for connection-specific fields (RFC 9113, section 8.2.2).
func allowedInHTTP2(f hpack.HeaderField) bool {
	switch f.Name {
	case "proxy-connection", "keep-alive", "transfer-encoding", "upgrade":
		return false
	case "te":
		return f.Value == "trailers"
	}
	return true
}

// invalidNameByte marks the bytes that a field name must not contain (RFC 9113, section 8.2.1).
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

// validValue accepts leading and trailing whitespace, which the RFC forbids. grpc-go's server
// accepts it too, and metadata may contain it.
func validValue(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' && c != '\t' || c == 0x7f {
			return false
		}
	}
	return true
}
