package rpc

import (
	"encoding/base64"
	"encoding/binary"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/http2"
)

// defaultContentType is the content type of most requests, and of the answers to them.
const defaultContentType = "application/grpc"

var (
	defaultHeader = http2.AppendField(http2.AppendField(nil, ":status", "200"), "content-type", defaultContentType)
	okTrailer     = http2.AppendField(nil, "grpc-status", "0")
)

// Prefix stands before a message of so many bytes.
func Prefix(size int, compressed bool) (p [prefixLen]byte) {
	if compressed {
		p[0] = 1
	}
	binary.BigEndian.PutUint32(p[1:], uint32(size))
	return p
}

// Reply answers a request with one message, made of parts, and with success. It ends the request.
// The parts are copied.
func (c *Conn) Reply(r *Request, parts ...[]byte) {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	c.prefix = Prefix(size, false)
	c.parts = append(append(c.parts[:0], c.prefix[:]), parts...)
	c.Header(r, nil)
	c.Data(r.Stream, false, c.parts...)
	clear(c.parts)
	c.Headers(r.Stream, okTrailer, true)
	c.Forget(r)
}

// Header begins an answer, unless that was done. The messages follow by Data, each behind its
// Prefix, and then comes Finish. Values of fields whose names end in -bin are encoded here.
func (c *Conn) Header(r *Request, fields []hpack.HeaderField) {
	if r.headerSent || r.ID == 0 {
		return
	}
	r.headerSent = true
	if len(fields) == 0 && r.contentType == defaultContentType {
		c.Headers(r.Stream, defaultHeader, false)
		return
	}
	c.block = appendFields(r.appendResponseHeader(c.block[:0], "200"), fields)
	c.Headers(r.Stream, c.block, false)
}

// Finish ends an answer by its status and trailers. Where no header was sent, these are all.
//
// An answer that has begun and meets its deadline is reset instead, as with Late. It may end within
// a message, and then Go's client would say "unexpected EOF" whatever the status is.
func (c *Conn) Finish(r *Request, s *status.Status, trailers []hpack.HeaderField) {
	if r.headerSent && r.Deadline != 0 && s.Code() == codes.DeadlineExceeded {
		c.Drop(r, http2.Cancel)
		return
	}
	c.sendStatus(r, "200", s, trailers)
	c.Forget(r)
}

// Drop ends a request whose owner has nothing to say.
func (c *Conn) Drop(r *Request, code http2.Code) {
	c.Reset(r.Stream, code)
	c.Forget(r)
}

func (c *Conn) sendStatus(r *Request, httpStatus string, s *status.Status, trailers []hpack.HeaderField) {
	b := c.block[:0]
	if !r.headerSent {
		b = r.appendResponseHeader(b, httpStatus)
	}
	b = http2.AppendField(b, "grpc-status", strconv.Itoa(int(s.Code())))
	if m := s.Message(); m != "" {
		b = http2.AppendField(b, "grpc-message", percentEncode(m))
	}
	if p := s.Proto(); s.Code() != codes.OK && len(p.GetDetails()) > 0 {
		if details, err := proto.Marshal(p); err == nil {
			b = http2.AppendField(b, "grpc-status-details-bin", base64.RawStdEncoding.EncodeToString(details))
		}
	}
	c.block = appendFields(b, trailers)
	c.Headers(r.Stream, c.block, true)
}

func (r *Request) appendResponseHeader(b []byte, httpStatus string) []byte {
	contentType := r.contentType
	if contentType == "" {
		contentType = defaultContentType
	}
	return http2.AppendField(http2.AppendField(b, ":status", httpStatus), "content-type", contentType)
}

func appendFields(b []byte, fields []hpack.HeaderField) []byte {
	for _, f := range fields {
		if strings.HasSuffix(f.Name, "-bin") {
			f.Value = base64.RawStdEncoding.EncodeToString([]byte(f.Value))
		}
		b = http2.AppendField(b, f.Name, f.Value)
	}
	return b
}

// percentEncode writes a text as grpc-message has it: bytes that are not printable ASCII, and the percent
// sign, as %XX; what is no UTF-8 as the sign for that.
func percentEncode(s string) string {
	isUnreserved := func(b byte) bool { return b >= ' ' && b <= '~' && b != '%' }
	i := 0
	for i < len(s) && isUnreserved(s[i]) {
		i++
	}
	if i == len(s) {
		return s
	}
	var b strings.Builder
	b.WriteString(s[:i])
	for _, r := range s[i:] {
		var buf [utf8.UTFMax]byte
		for _, c := range buf[:utf8.EncodeRune(buf[:], r)] {
			if isUnreserved(c) {
				b.WriteByte(c)
				continue
			}
			const digits = "0123456789ABCDEF"
			b.WriteByte('%')
			b.WriteByte(digits[c>>4])
			b.WriteByte(digits[c&15])
		}
	}
	return b.String()
}
