package frontend

import (
	"bytes"
	"encoding/binary"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/serve"
)

const (
	// freeGrowthBytes is how much a message may grow without a reservation. It covers a transaction
	// of a few operations. A message of up to unmeasuredBytes is not even measured.
	freeGrowthBytes, unmeasuredBytes = 4 << 10, 128
	// opsPrecheckBytes is the size above which a transaction's operations are counted before
	// decoding. One that has too many then gets etcd's error, however short the memory.
	opsPrecheckBytes = 16 << 10
)

// growingRequest is a message that needs memory before it is decompressed or decoded.
type growingRequest struct {
	inboundMessage
	// size is its length without compression, and growth what decoding adds. For a compressed
	// message they are guesses until it has been decompressed.
	size, growth int64
	share        serve.Share
}

// Receive implements serve.Transport.
func (l *CallTransport) Receive(m proto.Message) (ok bool, err error) {
	if l.redirected {
		return false, nil // a new watch would begin at this member's stale revision
	}
	var data []byte
	if l.growing == nil {
		data, ok, err = l.nextMessage(m)
	}
	if l.growing != nil {
		data, ok, err = l.grow(m)
	}
	if !ok {
		return false, err
	}
	l.requestBytes = int32(len(data))
	err = DecodeError(l.server.Codec.Decode(data, m))
	return err == nil, err
}

// nextMessage returns the next message if it can be decoded at once, or else sets l.growing.
func (l *CallTransport) nextMessage(m proto.Message) (_ []byte, ok bool, err error) {
	var msg inboundMessage
	s, onConnection := l.stream.(*Stream)
	if onConnection {
		msg, ok, err = s.receiveRaw()
	} else {
		msg.data, ok, err = l.stream.Receive()
		msg.data = bytes.Clone(msg.data) // the request refers to it, and a stream may reuse it
	}
	if !ok {
		return nil, false, err
	}
	if msg.compressed {
		l.growing = &growingRequest{msg, s.declaredSize(msg.data), 0, serve.Writes}
		return nil, false, nil
	}
	if len(msg.data) <= unmeasuredBytes {
		return msg.data, true, nil
	}
	growth, err := l.measure(msg.data, m)
	if growth > freeGrowthBytes {
		l.growing = &growingRequest{msg, int64(len(msg.data)), growth, shareOf(msg.data, m)}
		return nil, false, nil
	}
	return msg.data, err == nil, err
}

// measure returns how much a message grows when it is decoded into m.
func (l *CallTransport) measure(data []byte, m proto.Message) (growth int64, _ error) {
	_, isTxn := m.(*pb.TxnRequest)
	if isTxn && len(data) > opsPrecheckBytes &&
		hasTooManyOps(data, l.server.Admitter.Limits.MaxTxnOps) {
		return 0, rpctypes.ErrGRPCTooManyOps
	}
	return Methods[l.methodIndex].request.growth(data, 0), nil
}

// shareOf returns the share for decoding data into m.
func shareOf(data []byte, m proto.Message) serve.Share {
	if _, isTxn := m.(*pb.TxnRequest); isTxn && !hasWrites(data) {
		return serve.LargeReads
	}
	return serve.Writes
}

// grow returns the bytes of l.growing once its memory is reserved. A message waits only in its
// compressed form, so it may be decompressed more than once.
func (l *CallTransport) grow(m proto.Message) (data []byte, ok bool, err error) {
	r := l.growing
	l.requestBytes = int32(len(r.data))
	data, ok = r.data, !r.compressed
	for {
		if need := r.size + r.growth; need > freeGrowthBytes {
			held, err := l.Call.ReserveDecoded(r.share, need)
			if !held {
				return nil, false, err
			}
		}
		if ok {
			l.growing = nil
			return data, true, nil
		}
		s := l.stream.(*Stream)
		data, err = s.decompress(r.data, r.size)
		ok = int64(len(data)) <= r.size
		if !ok {
			r.size = int64(s.conn.config.MaxMessage)
		} else if err == nil {
			r.growth, err = l.measure(data, m)
		}
		if err != nil {
			return nil, false, err
		}
		if ok {
			r.share = shareOf(data, m)
		}
	}
}

// declaredSize returns the size in a gzip trailer. It may be false, and covers only the last of
// several gzip members.
func (s *Stream) declaredSize(compressed []byte) int64 {
	if len(compressed) < 4 {
		return 0
	}
	size := binary.LittleEndian.Uint32(compressed[len(compressed)-4:])
	return min(int64(size), int64(s.conn.config.MaxMessage))
}

// decompress returns up to limit bytes, and one more if the message is longer.
func (s *Stream) decompress(b []byte, limit int64) ([]byte, error) {
	r, err := s.compressor.Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	data := bytes.NewBuffer(make([]byte, 0, s.declaredSize(b)+bytes.MinRead))
	if _, err := data.ReadFrom(io.LimitReader(r, limit+1)); err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if data.Len() > s.conn.config.MaxMessage {
		return nil, status.Errorf(codes.ResourceExhausted,
			"grpc: received message after decompression larger than max %d",
			s.conn.config.MaxMessage)
	}
	return data.Bytes(), nil
}
