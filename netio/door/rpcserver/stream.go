package rpcserver

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
)

// stream is a call that a handler serves in a goroutine of its own. The handler sees it as a
// grpc.ServerStream, and in its context as a grpc.ServerTransportStream.
type stream struct {
	conn    *conn
	request *rpc.Request // nil: the call is over
	method  *method
	ctx     context.Context
	cancel  context.CancelFunc
	// compressor is for both directions; nil: the client does not compress.
	compressor encoding.Compressor
	// room is told when the client takes more.
	room chan struct{} // capacity 1
	// work takes turns with that of other clients while something is sent. Nil: it need not.
	work *shares.Work

	inbox inbox
	small []byte // see sendSmall

	mu              sync.Mutex
	header, trailer metadata.MD
	headed          bool
	failed          *status.Status // why RecvMsg or SendMsg has failed. The client is told that.
}

var (
	_ grpc.ServerStream          = (*stream)(nil)
	_ grpc.ServerTransportStream = transportStream{}
)

// newStream makes a stream for a request. The connection is locked.
func (c *conn) newStream(r *rpc.Request, m *method) *stream {
	s := &stream{conn: c, request: r, method: m, room: make(chan struct{}, 1)}
	s.inbox.init()
	if r.Encoding != "" {
		s.compressor = encoding.GetCompressor(r.Encoding)
	}
	ctx := grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(c.ctx, metadataOf(r)), transportStream{s})
	if r.Deadline != 0 && r.Deadline != port.Instant(1<<63-1) {
		s.ctx, s.cancel = context.WithDeadline(ctx, c.server.began.Add(time.Duration(r.Deadline)))
	} else {
		s.ctx, s.cancel = context.WithCancel(ctx)
	}
	r.Owner = s
	return s
}

// metadataOf is what handlers see of a request's header.
func metadataOf(r *rpc.Request) metadata.MD {
	md := make(metadata.MD, len(r.Head.Fields)+1)
	md[":authority"] = []string{r.Head.Authority}
	for _, f := range r.Head.Fields {
		switch f.Name {
		case "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status", "grpc-timeout", "te", "host":
			continue
		}
		if strings.HasSuffix(f.Name, "-bin") {
			f.Value, _ = rpc.Binary(f.Value) // it was tried before
		}
		md[f.Name] = append(md[f.Name], f.Value)
	}
	return md
}

// start has the handler serve the stream.
func (s *stream) start() { s.conn.server.running.Go(s.run) }

func (s *stream) run() {
	m, config := s.method, &s.conn.server.config
	if s.request.Encoding != "" && s.compressor == nil {
		s.finish(status.Errorf(codes.Unimplemented, "grpc: Decompressor is not installed for grpc-encoding %q", s.request.Encoding))
		return
	}
	if m.unary != nil {
		answer, err := m.unary(m.service, s.ctx, s.RecvMsg, config.Unary)
		if err == nil {
			err = s.SendMsg(answer)
		}
		s.finish(err)
		return
	}
	if config.Stream != nil {
		s.finish(config.Stream(m.service, s, m.info, m.stream.Handler))
		return
	}
	s.finish(m.stream.Handler(m.service, s))
}

// finish ends the call as its handler has ended.
func (s *stream) finish(err error) {
	s.work.Pause()
	st, ok := status.FromError(err)
	if !ok {
		st = status.FromContextError(err)
	}
	s.mu.Lock()
	headed, trailer := len(s.header) > 0, s.trailer
	if s.failed != nil {
		st = s.failed
	}
	s.mu.Unlock()
	c := s.conn
	c.mu.Lock()
	if headed {
		s.beginAnswer()
	}
	s.request.Owner = nil
	c.rpc.Finish(s.request, st, fieldsOf(trailer))
	s.request = nil
	c.mu.Unlock()
	s.cancel()
	c.write()
}

// fieldsOf returns what a handler may send of md: the rest is for the server to say.
func fieldsOf(md metadata.MD) (all []hpack.HeaderField) {
	for name, values := range md {
		switch name = strings.ToLower(name); name {
		case "content-type", "user-agent", "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status", "grpc-timeout", "te":
			continue
		}
		if !validName(name) {
			continue
		}
		for _, v := range values {
			if strings.HasSuffix(name, "-bin") || !unprintable(v) {
				all = append(all, hpack.HeaderField{Name: name, Value: v})
			}
		}
	}
	return all
}

// validate says in the words of the gRPC library what can't be sent.
func validate(md metadata.MD) error {
	for name, values := range md {
		switch {
		case name == "":
			return status.Error(codes.Internal, "there is an empty key in the header")
		case name[0] == ':':
			continue
		case !validName(name):
			return status.Errorf(codes.Internal, "header key %q contains illegal characters not in [0-9a-z-_.]", name)
		case !strings.HasSuffix(name, "-bin") && slices.ContainsFunc(values, unprintable):
			return status.Errorf(codes.Internal, "header key %q contains value with non-printable ASCII characters", name)
		}
	}
	return nil
}

func validName(name string) bool {
	for _, c := range []byte(name) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_' {
			return false
		}
	}
	return name != ""
}

func unprintable(value string) bool {
	for _, c := range []byte(value) {
		if c < ' ' || c > '~' {
			return true
		}
	}
	return false
}

// take implements owner.
func (s *stream) take(e *rpc.Event) {
	switch e.Kind {
	case rpc.Message:
		s.add(e)
	case rpc.Closed:
		s.close(nil)
	case rpc.Broken:
		s.close(e.Err.Err())
	case rpc.Aborted:
		s.cancel()
	case rpc.Late: // its context knows
	}
}

// add takes a message in. Few small ones are taken from the client at once.
func (s *stream) add(e *rpc.Event) {
	if s.inbox.add(message{data: bytes.Clone(e.Data), compressed: e.Compressed, held: e.Size}) {
		s.conn.rpc.Consumed(s.request.Stream, e.Size)
	}
}

func (s *stream) close(err error) { s.inbox.close(err) }

// Context implements grpc.ServerStream.
func (s *stream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error { return s.note(s.receive(m)) }

// note has the client told why a message could not be moved, whatever the handler makes of it.
func (s *stream) note(err error) error {
	if err != nil && err != io.EOF {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.failed == nil {
			s.failed = status.Convert(err)
		}
	}
	return err
}

func (s *stream) receive(m any) error {
	got, err := s.inbox.take(s.ctx)
	if err != nil {
		return err
	}
	if got.held > 0 {
		s.taken(got.held)
	}
	data := mem.BufferSlice{mem.SliceBuffer(got.data)}
	if got.compressed {
		if data, err = s.decompress(got.data); err != nil {
			return err
		}
	}
	return unreadable(s.conn.server.config.Codec.Unmarshal(data, m))
}

// taken lets the client send as many bytes more.
func (s *stream) taken(n int) {
	c := s.conn
	c.mu.Lock()
	if s.request != nil {
		c.rpc.Consumed(s.request.Stream, n)
	}
	c.mu.Unlock()
	c.write()
}

func (s *stream) decompress(b []byte) (mem.BufferSlice, error) {
	most := s.conn.server.config.MaxMessage
	r, err := s.compressor.Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	all, err := io.ReadAll(io.LimitReader(r, int64(most)+1))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if len(all) > most {
		return nil, status.Errorf(codes.ResourceExhausted, "grpc: received message after decompression larger than max %d", most)
	}
	return mem.BufferSlice{mem.SliceBuffer(all)}, nil
}

// SendMsg implements grpc.ServerStream. It returns when the client has taken the message, or there is
// room for it on the way.
func (s *stream) SendMsg(m any) error {
	err := s.SendMore(m)
	if s.method.unary == nil { // else finish does it
		s.conn.send(true, s.work)
	}
	return err
}

// SendMore is SendMsg for a message after which others follow at once: it may leave with them.
func (s *stream) SendMore(m any) error { return s.note(s.encode(m)) }

func (s *stream) encode(m any) error {
	if taken, err := s.sendSmall(m); taken {
		return err
	}
	if codec, can := s.conn.server.config.Codec.(PieceCodec); can && s.SendsPieces() {
		if size, next := codec.InPieces(m); next != nil {
			return s.sendPieces(size, next)
		}
	}
	data, err := s.conn.server.config.Codec.Marshal(m)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	defer data.Free()
	if s.compressor == nil || data.Len() == 0 {
		return s.send(data, false)
	}
	var packed bytes.Buffer
	w, err := s.compressor.Compress(&packed)
	if err == nil {
		if _, err = io.Copy(w, data.Reader()); err == nil {
			err = w.Close()
		}
	}
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while compressing: %v", err)
	}
	return s.send(mem.BufferSlice{mem.SliceBuffer(packed.Bytes())}, true)
}

// Soon is Call.Soon for the handler of a stream. Such tasks come after those of calls. False: nobody could
// send what the task has to say without waiting, so it is not run.
func (s *stream) Soon(t Task) bool {
	if !s.conn.socket.prompt() || s.compressor != nil {
		return false
	}
	s.conn.addTask(t, afterCalls)
	return true
}

// TrySend is SendMore for a Task. False: the client does not take all of the message now, so nothing is sent.
func (s *stream) TrySend(m any) bool {
	data, err := s.conn.server.config.Codec.Marshal(m)
	if err != nil {
		return false // SendMore says why
	}
	defer data.Free()
	prefix := rpc.Prefix(data.Len(), false)
	var room [8][]byte
	parts := append(room[:0], prefix[:])
	for _, b := range data {
		parts = append(parts, b.ReadOnlyData())
	}
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.over() != nil || c.rpc.Room(s.request.Stream) < len(prefix)+data.Len() {
		return false
	}
	s.beginAnswer()
	c.rpc.Data(s.request.Stream, false, parts...)
	return true
}

// send sends a message piece by piece, as the client takes it.
func (s *stream) send(data mem.BufferSlice, compressed bool) error {
	prefix := rpc.Prefix(data.Len(), compressed)
	return s.sendBytes(unsent{next: prefix[:], data: data})
}

// sendBytes returns when all of left is in the connection's output.
func (s *stream) sendBytes(left unsent) error {
	c := s.conn
	for {
		s.work.Step(s.ctx.Done())
		c.mu.Lock()
		if err := s.over(); err != nil {
			c.mu.Unlock()
			return err
		}
		s.beginAnswer()
		c.sendPart(s.request, &left)
		if left.none() {
			c.mu.Unlock()
			return nil
		}
		full := c.rpc.Room(s.request.Stream) == 0
		if full {
			c.await(s.request.Stream, s.room)
		}
		c.mu.Unlock()
		c.send(true, s.work)
		if full {
			s.work.Pause()
			select {
			case <-s.room:
			case <-s.ctx.Done():
			}
		}
	}
}

// TakeTurns has what is sent from now on be part of long work, which takes turns with that of other
// clients: see package shares. With nil it is not. Handlers find it by
// grpc.ServerTransportStreamFromContext.
func (s *stream) TakeTurns(w *shares.Work) { s.work = w }

// over says why nobody waits for an answer any more. The connection is locked.
func (s *stream) over() error {
	if err := s.ctx.Err(); err != nil {
		return status.FromContextError(err).Err()
	}
	if s.request == nil || !s.conn.rpc.Answerable(s.request.Stream) {
		return status.Error(codes.Canceled, context.Canceled.Error())
	}
	return nil
}

// writtenAtOnce is how much of a large answer is copied for one write: it is to stay in the
// processor's cache. The kernel cuts a write into packets of just under 64 KiB. This fills two,
// with the frames' headers; a power of two would add a packet for the last few bytes.
const writtenAtOnce = 126 << 10

// sendPart sends as much of a message as there is room for. The connection is locked.
func (c *conn) sendPart(r *rpc.Request, left *unsent) {
	var parts [64][]byte
	for room := min(c.rpc.Room(r.Stream), writtenAtOnce); room > 0 && !left.none(); {
		n, bytes := left.take(parts[:], room)
		c.rpc.Data(r.Stream, false, parts[:n]...)
		room -= bytes
	}
}

// unsent is what is left of a message. Large ones have hundreds of thousands of parts.
type unsent struct {
	next []byte // the rest of the part that is under way
	data mem.BufferSlice
}

func (u *unsent) none() bool { return len(u.next) == 0 && len(u.data) == 0 }

// take moves at most room bytes into parts. It returns how many parts and bytes they are.
func (u *unsent) take(parts [][]byte, room int) (n, bytes int) {
	for n < len(parts) && bytes < room && !u.none() {
		if len(u.next) == 0 {
			u.next, u.data = u.data[0].ReadOnlyData(), u.data[1:]
			continue
		}
		size := min(len(u.next), room-bytes)
		parts[n], u.next = u.next[:size], u.next[size:]
		n, bytes = n+1, bytes+size
	}
	return n, bytes
}

// beginAnswer sends the header, unless that was done. The connection is locked.
func (s *stream) beginAnswer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.headed {
		return
	}
	s.headed = true
	fields := fieldsOf(s.header)
	s.header = nil
	if s.compressor != nil {
		fields = append(fields, hpack.HeaderField{Name: "grpc-encoding", Value: s.request.Encoding})
	}
	s.conn.rpc.Header(s.request, fields)
}

var errHeaderSent = status.Error(codes.Internal, "transport: SendHeader called multiple times")

// SetHeader implements grpc.ServerStream.
func (s *stream) SetHeader(md metadata.MD) error {
	if len(md) == 0 {
		return nil
	}
	return s.addHeader(md)
}

func (s *stream) addHeader(md metadata.MD) error {
	if err := validate(md); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.headed {
		return errHeaderSent
	}
	s.header = metadata.Join(s.header, md)
	return nil
}

// SendHeader implements grpc.ServerStream.
func (s *stream) SendHeader(md metadata.MD) error {
	c := s.conn
	c.mu.Lock()
	err := s.over()
	if err == nil {
		if err = s.addHeader(md); err == nil {
			s.beginAnswer()
		}
	}
	c.mu.Unlock()
	c.write()
	return err
}

// SetTrailer implements grpc.ServerStream.
func (s *stream) SetTrailer(md metadata.MD) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trailer = metadata.Join(s.trailer, md)
}

// transportStream is what functions such as grpc.SetHeader find in a context.
type transportStream struct{ *stream }

// Method implements grpc.ServerTransportStream.
func (t transportStream) Method() string { return t.method.Path }

// SetTrailer implements grpc.ServerTransportStream.
func (t transportStream) SetTrailer(md metadata.MD) error {
	t.stream.SetTrailer(md)
	return nil
}
