package frontend

import (
	"bytes"
	"io"
	"math"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// outboundMessage is the response that a call is sending. It waits here for a slow client, and not
// in the connection, so only the end of its call drops it.
type outboundMessage struct {
	message      Message
	prefix       [5]byte
	unsentPrefix []byte
	// compressor, if not nil, compresses message into compressed.
	compressor io.WriteCloser
	compressed *bytes.Buffer
}

func (o *outboundMessage) begin(m Message, compressed bool) error {
	*o = outboundMessage{message: m, prefix: Prefix(m.remaining, compressed)}
	if m.framed {
		return nil
	}
	if uint64(m.remaining) > math.MaxUint32 { // the prefix has 32 bits for the length
		return status.Errorf(codes.ResourceExhausted,
			"grpc: trying to send message larger than max (%d vs. %d); use a limit, or RangeStream",
			m.remaining, uint32(math.MaxUint32))
	}
	o.unsentPrefix = o.prefix[:]
	return nil
}

// Send sets the next response, which Push then transmits. The previous one must be fully sent.
func (s *Stream) Send(m Message) (err error) {
	if err := s.out.begin(m, false); err != nil {
		return err
	}
	if s.compressor != nil && m.remaining > 0 {
		s.out.compressed = new(bytes.Buffer)
		s.out.compressor, err = s.compressor.Compress(s.out.compressed)
	}
	return compressionError(err)
}

// compressChunk compresses a chunk of the response. Nothing can be sent until the compressed size
// is known.
func (o *outboundMessage) compressChunk() error {
	if err := o.message.WriteSome(o.compressor); err != nil || o.message.remaining > 0 {
		return err
	}
	err := o.compressor.Close()
	o.message.Free()
	if err != nil {
		return compressionError(err)
	}
	return o.begin(Buffered(mem.BufferSlice{mem.SliceBuffer(o.compressed.Bytes())}), true)
}

func compressionError(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: error while compressing: %v", err)
}

// Push moves a bounded chunk of the response to the connection's output. It may wait for the disk.
func (s *Stream) Push() (port.Progress, error) {
	out := &s.out
	if out.compressor != nil {
		return port.Moving, out.compressChunk()
	}
	if err := out.message.fill(); err != nil {
		return port.Moving, err
	}
	c := s.conn
	c.transport.Lock()
	progress := s.sendPart()
	shouldFlush := c.Pending() >= min(maxWriteBytes.Get(), c.MaxOutput())
	c.transport.Unlock()
	if progress == port.Sent {
		out.message.Free()
	}
	if shouldFlush {
		s.Flush()
	}
	return progress, nil
}

// sendPart sends as much of the response as flow control allows. The caller holds the lock.
func (s *Stream) sendPart() port.Progress {
	c, id, out := s.conn, s.request.Stream, &s.out
	if c.closed || !c.AwaitsResponse(id) {
		s.canceled.Store(true)
		return port.Moving // the owner learns of it from Ended
	}
	s.sendHeader()
	for available := c.Sendable(id, len(out.unsentPrefix)+out.message.remaining); available > 0; {
		var parts [64][]byte
		size := min(len(out.unsentPrefix), available)
		parts[0], out.unsentPrefix = out.unsentPrefix[:size], out.unsentPrefix[size:]
		count := 1
		for ; count < len(parts); count++ {
			parts[count] = out.message.take(available - size)
			if len(parts[count]) == 0 {
				break
			}
			size += len(parts[count])
		}
		c.Data(id, false, parts[:count]...)
		s.sent += int64(size)
		available -= size
		if count < len(parts) {
			break
		}
	}
	switch {
	case len(out.unsentPrefix) == 0 && out.message.remaining == 0:
		return port.Sent
	case c.SendWindow(id) > 0:
		return port.Moving
	}
	c.WakeWhenWritable(id, s)
	return port.Stalled
}

// sendHeader sends the header, unless it was sent. The caller holds the lock.
func (s *Stream) sendHeader() {
	if s.request.headerSent {
		return
	}
	fields := s.header
	s.header = nil
	if s.compressor != nil {
		fields = append(fields, hpack.HeaderField{Name: "grpc-encoding", Value: s.request.Encoding})
	}
	s.conn.respond(s.request, fields)
}
