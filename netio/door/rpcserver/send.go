package rpcserver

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

// sending is the answer that a call is sending. It waits there, and not in the connection, for as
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

// Send takes the next answer, once the last one is sent. Push moves it.
func (c *Call) Send(m Message) (err error) {
	if err := c.out.begin(m, false); err != nil {
		return err
	}
	if c.compressor != nil && m.left > 0 {
		c.out.packed = new(bytes.Buffer)
		c.out.packer, err = c.compressor.Compress(c.out.packed)
	}
	return uncompressed(err)
}

// pack compresses a piece of the answer. Its size has to be known before its first byte leaves.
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

// Push moves a bounded piece of the answer into the connection's output. It may wait for the disk.
func (c *Call) Push() (port.Progress, error) {
	out := &c.out
	if out.packer != nil {
		return port.Moving, out.pack()
	}
	if err := out.message.fill(); err != nil {
		return port.Moving, err
	}
	n := c.conn
	n.mu.Lock()
	progress := c.sendPart()
	due := n.rpc.Pending() >= min(writtenAtOnce, n.rpc.MaxOutput())
	n.mu.Unlock()
	if progress == port.Sent {
		out.message.Free()
	}
	if due {
		c.Flush()
	}
	return progress, nil
}

// sendPart sends as much of the answer as there is room for. The connection is locked.
func (c *Call) sendPart() port.Progress {
	n, name, out := c.conn, c.request.Stream, &c.out
	if n.broken || !n.rpc.Answerable(name) {
		c.gone.Store(true)
		return port.Moving // the owner finds that out
	}
	c.beginAnswer()
	for room := n.room(name, len(out.before)+out.message.left); room > 0; {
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
		n.rpc.Data(name, false, parts[:count]...)
		c.sent += int64(size)
		if room -= size; count < len(parts) {
			break
		}
	}
	switch {
	case len(out.before) == 0 && out.message.left == 0:
		return port.Sent
	case n.rpc.Room(name) > 0:
		return port.Moving
	}
	n.await(name, c)
	return port.Stalled
}

// beginAnswer sends the header, unless that was done. The connection is locked.
func (c *Call) beginAnswer() {
	if c.headed {
		return
	}
	fields := c.header
	c.headed, c.header = true, nil
	if c.compressor != nil {
		fields = append(fields, hpack.HeaderField{Name: "grpc-encoding", Value: c.request.Encoding})
	}
	c.conn.rpc.Header(c.request, fields)
}
