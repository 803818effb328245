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
	"github.com/detcd/detcd/node/rpc"
)

// sending is the response that a call is sending. It waits there, and not in the connection, for as
// long as the client takes: so none is ever thrown away.
type sending struct {
	message Message
	prefix  [5]byte
	before  []byte // what is left of prefix
	// packer compresses message into packed, if it is not nil.
	packer io.WriteCloser
	packed *bytes.Buffer
}

func (s *sending) begin(m Message, compressed bool) error {
	*s = sending{message: m, prefix: rpc.Prefix(m.left, compressed)}
	if m.framed {
		return nil
	}
	if uint64(m.left) > math.MaxUint32 { // the prefix has 32 bits for the length
		return status.Errorf(codes.ResourceExhausted,
			"grpc: trying to send message larger than max (%d vs. %d); use a limit, or RangeStream",
			m.left, uint32(math.MaxUint32))
	}
	s.before = s.prefix[:]
	return nil
}

// Send takes the next response, once the last one is sent. Push moves it.
func (s *Stream) Send(m Message) (err error) {
	if err := s.out.begin(m, false); err != nil {
		return err
	}
	if s.compressor != nil && m.left > 0 {
		s.out.packed = new(bytes.Buffer)
		s.out.packer, err = s.compressor.Compress(s.out.packed)
	}
	return uncompressed(err)
}

// pack compresses a piece of the response. Its size has to be known before its first byte leaves.
func (s *sending) pack() error {
	if err := s.message.WriteSome(s.packer); err != nil || s.message.left > 0 {
		return err
	}
	err := s.packer.Close()
	s.message.Free()
	if err != nil {
		return uncompressed(err)
	}
	return s.begin(Whole(mem.BufferSlice{mem.SliceBuffer(s.packed.Bytes())}), true)
}

func uncompressed(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.Internal, "grpc: error while compressing: %v", err)
}

// Push moves a bounded piece of the response into the connection's output. It may wait for the disk.
func (s *Stream) Push() (port.Progress, error) {
	out := &s.out
	if out.packer != nil {
		return port.Moving, out.pack()
	}
	if err := out.message.fill(); err != nil {
		return port.Moving, err
	}
	c := s.conn
	c.transport.Lock()
	progress := s.sendPart()
	due := c.RPC.Pending() >= min(writtenAtOnce, c.RPC.MaxOutput())
	c.transport.Unlock()
	if progress == port.Sent {
		out.message.Free()
	}
	if due {
		s.Flush()
	}
	return progress, nil
}

// sendPart sends as much of the response as there is room for. The connection is locked.
func (s *Stream) sendPart() port.Progress {
	c, name, out := s.conn, s.request.Stream, &s.out
	if c.closed || !c.RPC.Answerable(name) {
		s.gone.Store(true)
		return port.Moving // the owner finds that out
	}
	s.sendHeader()
	for room := c.Room(name, len(out.before)+out.message.left); room > 0; {
		var parts [64][]byte
		size := min(len(out.before), room)
		parts[0], out.before = out.before[:size], out.before[size:]
		count := 1
		for ; count < len(parts); count++ {
			if parts[count] = out.message.take(room - size); len(parts[count]) == 0 {
				break
			}
			size += len(parts[count])
		}
		c.RPC.Data(name, false, parts[:count]...)
		s.sent += int64(size)
		if room -= size; count < len(parts) {
			break
		}
	}
	switch {
	case len(out.before) == 0 && out.message.left == 0:
		return port.Sent
	case c.RPC.Room(name) > 0:
		return port.Moving
	}
	c.Await(name, s)
	return port.Stalled
}

// sendHeader sends the header, unless that was done. The connection is locked.
func (s *Stream) sendHeader() {
	if s.headed {
		return
	}
	fields := s.header
	s.headed, s.header = true, nil
	if s.compressor != nil {
		fields = append(fields, hpack.HeaderField{Name: "grpc-encoding", Value: s.request.Encoding})
	}
	s.conn.RPC.Header(s.request, fields)
}
