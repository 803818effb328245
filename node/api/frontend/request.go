package frontend

import (
	"container/list"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/port"
)

// Request is the protocol state of a gRPC or plain HTTP request. It is reused once it has ended.
type Request struct {
	http2.Stream
	// Method is nil for a non-gRPC request.
	Method *Method
	// Head is the request header. Its fields are valid until the owner ends the request.
	Head http2.Request
	// Deadline is the client's deadline, or 0 for none.
	Deadline port.Instant
	// Encoding names the compression of messages, or is empty.
	Encoding string
	// Owner is opaque data for Config.HTTP.
	Owner any

	call   *Stream       // of a gRPC request, once it is delivered
	upload *upload       // unless nil, the message that is arriving in chunks
	input  *list.Element // unless nil, its heldInput in Conn.inputs

	contentType string
	fields      []hpack.HeaderField
	delivered   bool // the owner has received an event for it
	headerSent  bool
	reader      messageReader
}

// maxRetainedFields limits the capacity that a recycled Request keeps.
var maxRetainedFields = mark.NewThreshold("rpc.maxRetainedFields", 1, 64)

func (r *Request) reset() {
	if cap(r.fields) > maxRetainedFields.Get() {
		r.fields = nil
	}
	clear(r.fields)
	*r = Request{fields: r.fields[:0]}
}

// Field returns the first value of a header field. It does not decode -bin values.
func (r *Request) Field(name string) (value string, found bool) {
	for i := range r.fields {
		if r.fields[i].Name == name {
			return r.fields[i].Value, true
		}
	}
	return "", false
}

func (r *Request) hasField(name string) bool {
	_, found := r.Field(name)
	return found
}

// lenient implements http2.Config.Lenient. grpc-go is less strict than the RFC, and clients are
// tested against grpc-go.
func lenient(fields []hpack.HeaderField) bool {
	return slices.ContainsFunc(fields, func(f hpack.HeaderField) bool {
		return f.Name == "content-type" && isGRPC(f.Value)
	})
}

// isGRPC reports whether contentType denotes a gRPC request.
func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// handleBegin handles a new request. It refuses a malformed one with grpc-go's error texts.
func (c *Conn) handleBegin(e *http2.Event) {
	r := c.newRequest(e)
	contentType, _ := r.Field("content-type")
	if !isGRPC(contentType) || c.config.Find == nil {
		if c.config.HTTP != nil {
			if !c.admitHeader(r, "503") {
				return
			}
			r.delivered = true
			c.emit(Event{Kind: Plain, End: e.End, Request: r})
			return
		}
		c.refuse(r, "415", codes.InvalidArgument,
			fmt.Sprintf("invalid gRPC request content-type %q", contentType))
		return
	}
	r.contentType = contentType
	authority, httpStatus, errMsg := r.parseHeaders(c.now)
	switch {
	case errMsg != "":
		c.refuse(r, strconv.Itoa(httpStatus), codes.Internal, errMsg)
		return
	case authority == "" && !r.Head.HasAuthority && !r.hasField("host"):
		c.refuse(r, "400", codes.Internal, "no host or :authority header present")
		return
	case r.Head.Method != "POST":
		c.refuse(r, "405", codes.Internal,
			fmt.Sprintf("Received a HEADERS frame with :method %q which should be POST", r.Head.Method))
		return
	case r.Deadline != 0 && r.Deadline <= c.now:
		c.refuse(r, "200", codes.DeadlineExceeded, "context deadline exceeded")
		return
	}
	r.Head.Authority = authority
	method, notFoundMsg := c.config.Find(r.Head.Path)
	r.Method = method
	if method == nil {
		c.refuse(r, "200", codes.Unimplemented, notFoundMsg)
		return
	}
	if !c.admitHeader(r, "200") {
		return
	}
	if r.Deadline != 0 {
		c.nextDeadline = min(c.nextDeadline, r.Deadline)
	}
	if !method.SingleRequest {
		r.delivered = true
		c.emit(Event{Kind: streamOpened, Request: r})
	}
	if e.End {
		c.read(r, nil, true)
	}
}

// newRequest registers a Request with a copy of the event's header.
func (c *Conn) newRequest(e *http2.Event) *Request {
	var r *Request
	if n := len(c.free); n > 0 {
		r = c.free[n-1]
		c.free = c.free[:n-1]
	} else {
		r = &Request{}
	}
	r.Stream, r.Head = e.Stream, *e.Request
	r.fields = append(r.fields, e.Request.Fields...)
	r.Head.Fields = r.fields
	for int(r.Slot) >= len(c.requests) {
		c.requests = append(c.requests, nil)
	}
	c.requests[r.Slot] = r
	return r
}

// parseHeaders parses the header fields that gRPC defines. It returns the authority and, if a field
// is invalid, an HTTP status and error message.
func (r *Request) parseHeaders(now port.Instant) (authority string, httpStatus int, errMsg string) {
	authority = r.Head.Authority
	hosts := 0
	for i := range r.fields {
		f := &r.fields[i]
		switch f.Name {
		case "host":
			hosts++
			if authority == "" {
				authority = f.Value
			}
		case "grpc-encoding":
			if f.Value != "identity" {
				r.Encoding = f.Value
			}
		case "grpc-timeout":
			timeout, err := parseTimeout(f.Value)
			if err != nil {
				errMsg = fmt.Sprintf("malformed grpc-timeout: %v", err)
			}
			r.Deadline = max(now.Add(timeout), 1)
			if timeout > never.Sub(now) {
				r.Deadline = never
			}
		default:
			if strings.HasSuffix(f.Name, "-bin") {
				if _, err := DecodeBinaryHeader(f.Value); err != nil {
					errMsg = fmt.Sprintf("malformed binary metadata %q in header %q: %v", f.Value, f.Name, err)
				}
			}
		}
	}
	if hosts > 1 {
		errMsg = fmt.Sprintf("num values of :authority: %d, num values of host: %d, both must only have 1 value as per HTTP/2 spec",
			min(len(r.Head.Authority), 1), hosts)
	}
	return authority, 400, errMsg
}

// DecodeBinaryHeader decodes the value of a -bin header field.
func DecodeBinaryHeader(value string) (string, error) {
	encoding := base64.RawStdEncoding
	if len(value)%4 == 0 {
		encoding = base64.StdEncoding // padded, or needs no padding
	}
	b, err := encoding.DecodeString(value)
	return string(b), err
}

// parseTimeout parses a grpc-timeout: up to eight digits and a unit.
func parseTimeout(s string) (time.Duration, error) {
	if len(s) < 2 {
		return 0, fmt.Errorf("transport: timeout string is too short: %q", s)
	}
	if len(s) > 9 {
		return 0, fmt.Errorf("transport: timeout string is too long: %q", s)
	}
	unit := time.Duration(0)
	switch s[len(s)-1] {
	case 'H':
		unit = time.Hour
	case 'M':
		unit = time.Minute
	case 'S':
		unit = time.Second
	case 'm':
		unit = time.Millisecond
	case 'u':
		unit = time.Microsecond
	case 'n':
		unit = time.Nanosecond
	default:
		return 0, fmt.Errorf("transport: timeout unit is not recognized: %q", s)
	}
	n, err := strconv.ParseUint(s[:len(s)-1], 10, 64)
	if err != nil {
		return 0, err
	}
	if n > math.MaxInt64/uint64(unit) {
		return math.MaxInt64, nil
	}
	return unit * time.Duration(n), nil
}
