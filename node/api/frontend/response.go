package frontend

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

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/http2"
)

// defaultContentType is the content type of most requests and their responses.
const defaultContentType = "application/grpc"

var defaultHeader = http2.AppendField(http2.AppendField(nil, ":status", "200"), "content-type", defaultContentType)

// Prefix returns the length prefix of a message of size bytes.
func Prefix(size int, compressed bool) (p [prefixLen]byte) {
	if compressed {
		p[0] = 1
	}
	binary.BigEndian.PutUint32(p[1:], uint32(size))
	return p
}

// respond sends the response header, unless it was sent. It encodes the values of -bin fields.
func (c *Conn) respond(r *Request, fields []hpack.HeaderField) {
	if r.headerSent || r.ID == 0 {
		return
	}
	r.headerSent = true
	if len(fields) == 0 && r.contentType == defaultContentType {
		c.Headers(r.Stream, defaultHeader, false)
		return
	}
	c.block = appendFields(r.appendResponseHeader(mark.Recycle(c.block), "200"), fields)
	c.Headers(r.Stream, c.block, false)
}

// finish ends a response with its status and trailers. If no header was sent, it is a trailers-only
// response.
//
// A started response that exceeds its deadline is reset instead, as by expire. It may
// end within a message, and grpc-go would then report "unexpected EOF" whatever the status.
func (c *Conn) finish(r *Request, s *status.Status, trailers []hpack.HeaderField) {
	if r.headerSent && r.Deadline != 0 && s.Code() == codes.DeadlineExceeded {
		c.Drop(r, http2.Cancel)
		return
	}
	c.sendStatus(r, "200", s, trailers)
	c.Forget(r)
}

// Drop ends a request with a reset instead of a status.
func (c *Conn) Drop(r *Request, code http2.Code) {
	c.Reset(r.Stream, code)
	c.Forget(r)
}

func (c *Conn) sendStatus(r *Request, httpStatus string, s *status.Status, trailers []hpack.HeaderField) {
	b := mark.Recycle(c.block)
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

// percentEncode encodes a grpc-message value. The percent sign and bytes other than printable ASCII
// become %XX. Invalid UTF-8 becomes U+FFFD.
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
