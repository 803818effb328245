package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// rawConn is a minimal gRPC client for unary calls on one connection. All requests of a method
// reuse one header block of HPACK indexes. Requests that are ready together share one write. A
// connection with one client has no goroutine: the client reads its own response.
//
// No workload needs deadlines on the wire, compression, retries or per-stream flow control (a
// request is smaller than any stream window), so these are omitted. When the connection window is
// exhausted, requests wait in order.
type rawConn struct {
	conn         net.Conn
	reader       *bufio.Reader
	calls        []rawCall // by client
	singleClient bool

	mu         sync.Mutex
	out        []byte // frames not yet written
	spare      []byte
	writing    bool
	nextStream uint32
	sendWindow int64            // connection-level, in bytes
	blocked    []blockedRequest // waiting for sendWindow
	streams    map[uint32]int
	headers    map[string][]byte // method -> header block
	encoder    *hpack.Encoder
	encoded    bytes.Buffer
	err        error

	// Used only by the reading goroutine.
	decoder  *hpack.Decoder
	current  *rawCall // the call whose headers are being decoded
	received int64    // bytes of data since the last window update
}

type rawCall struct {
	done         chan struct{} // capacity 1
	length       int           // of the message, or -1 until its prefix is read
	received     int           // bytes of data so far
	prefix       [5]byte
	status       string
	message      string
	finished     bool
	err          error
	responseHead []byte // the first responseHeadBytes of the message
}

// blockedRequest is the unsent data of a request whose headers are already queued.
type blockedRequest struct {
	stream uint32
	data   []byte
}

const (
	frameHeaderBytes   = 9
	messagePrefixBytes = 5
	receiveWindow      = 1 << 30
	// maxFrameBytes is the largest frame that every server accepts.
	maxFrameBytes = 16 << 10
	// responseHeadBytes is how much of a response is kept: enough for the header and a
	// transaction's succeeded field.
	responseHeadBytes = 128
)

func dialRaw(ctx context.Context, addr string, clients int) (caller, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &rawConn{
		conn: conn, reader: bufio.NewReaderSize(conn, 64<<10), singleClient: clients == 1,
		calls: make([]rawCall, clients), nextStream: 1, sendWindow: 65535,
		streams: map[uint32]int{}, headers: map[string][]byte{},
	}
	c.encoder = hpack.NewEncoder(&c.encoded)
	c.decoder = hpack.NewDecoder(4096, c.handleHeaderField)
	for i := range c.calls {
		c.calls[i].done = make(chan struct{}, 1)
	}
	var preface bytes.Buffer
	preface.WriteString(http2.ClientPreface)
	framer := http2.NewFramer(&preface, nil)
	framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow})
	framer.WriteWindowUpdate(0, receiveWindow-65535)
	if _, err := conn.Write(preface.Bytes()); err != nil {
		conn.Close()
		return nil, err
	}
	if !c.singleClient {
		go c.readLoop()
	}
	return c, nil
}

func (c *rawConn) close() { c.conn.Close() }

func (c *rawConn) call(ctx context.Context, client int, method string, request []byte) (int, error) {
	call := &c.calls[client]
	call.length = -1
	call.received = 0
	call.status = ""
	call.message = ""
	call.finished = false
	call.err = nil
	call.responseHead = call.responseHead[:0]

	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return 0, c.err
	}
	stream := c.nextStream
	c.nextStream += 2
	c.streams[stream] = client
	block := c.headerBlock(method)
	c.out = appendFrameHeader(c.out, len(block), http2.FrameHeaders, http2.FlagHeadersEndHeaders, stream)
	c.out = append(c.out, block...)
	if size := messagePrefixBytes + len(request); len(c.blocked) == 0 && int64(size) <= c.sendWindow && size <= maxFrameBytes {
		c.sendWindow -= int64(size)
		c.out = appendFrameHeader(c.out, size, http2.FrameData, http2.FlagDataEndStream, stream)
		c.out = append(appendPrefix(c.out, len(request)), request...)
	} else {
		c.blocked = append(c.blocked, blockedRequest{stream, append(appendPrefix(make([]byte, 0, size), len(request)), request...)})
		c.sendBlockedLocked()
	}
	c.flushLocked()
	c.mu.Unlock()

	if c.singleClient {
		if deadline, ok := ctx.Deadline(); ok {
			c.conn.SetReadDeadline(deadline)
		}
		for !call.finished && call.err == nil {
			if err := c.readFrame(); err != nil {
				c.fail(err)
				return 0, err
			}
		}
	} else {
		select {
		case <-call.done:
		case <-ctx.Done():
			c.fail(ctx.Err())
			<-call.done
		}
	}
	if call.err != nil {
		return 0, call.err
	}
	if call.status != "0" {
		return 0, fmt.Errorf("grpc status %q: %s", call.status, call.message)
	}
	if call.received != call.length+messagePrefixBytes {
		return 0, fmt.Errorf("received %d bytes for a message of %d", call.received, call.length)
	}
	return call.length, nil
}

// appendPrefix appends gRPC's length prefix for a message.
func appendPrefix(b []byte, length int) []byte {
	return binary.BigEndian.AppendUint32(append(b, 0), uint32(length)) // 0: not compressed
}

// sendBlockedLocked queues blocked data as far as the window allows. Caller holds mu.
func (c *rawConn) sendBlockedLocked() {
	for len(c.blocked) > 0 && c.sendWindow > 0 {
		req := &c.blocked[0]
		n := int(min(int64(len(req.data)), c.sendWindow, maxFrameBytes))
		var flags http2.Flags
		if n == len(req.data) {
			flags = http2.FlagDataEndStream
		}
		c.sendWindow -= int64(n)
		c.out = append(appendFrameHeader(c.out, n, http2.FrameData, flags, req.stream), req.data[:n]...)
		req.data = req.data[n:]
		if len(req.data) == 0 {
			c.blocked = c.blocked[1:]
		}
	}
}

// headerBlock returns the header block of a call. A method's first block adds its fields to the
// server's HPACK table. Caller holds mu.
func (c *rawConn) headerBlock(method string) []byte {
	if block, ok := c.headers[method]; ok {
		return block
	}
	encode := func() []byte {
		c.encoded.Reset()
		for _, f := range callHeaders(method, c.conn.RemoteAddr().String()) {
			c.encoder.WriteField(f)
		}
		return bytes.Clone(c.encoded.Bytes())
	}
	first, indexed := encode(), encode()
	if !bytes.Equal(first, indexed) {
		clear(c.headers) // the table grew, which shifts the indexes in other blocks
	}
	c.headers[method] = indexed
	return first
}

// callHeaders returns the header fields of a gRPC call.
func callHeaders(method, authority string) []hpack.HeaderField {
	return []hpack.HeaderField{
		{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: method}, {Name: ":authority", Value: authority},
		{Name: "content-type", Value: "application/grpc"}, {Name: "user-agent", Value: "grpc-go/detcd-bench"}, {Name: "te", Value: "trailers"},
	}
}

// flushLocked writes the queued frames, or leaves them to a goroutine that is already writing.
// Caller holds mu.
func (c *rawConn) flushLocked() {
	if c.writing {
		return
	}
	c.writing = true
	if !c.singleClient {
		// One read may have completed several calls. Yield, as grpc-go does, so that those clients'
		// next requests share this write.
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	for len(c.out) > 0 && c.err == nil {
		frames := c.out
		c.out = c.spare[:0]
		c.mu.Unlock()
		_, err := c.conn.Write(frames)
		c.mu.Lock()
		c.spare = frames
		if err != nil {
			c.failLocked(err)
		}
	}
	c.writing = false
}

// fail closes the connection and fails every call on it.
func (c *rawConn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(err)
}

func (c *rawConn) failLocked(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	c.conn.Close()
	for stream, client := range c.streams {
		c.calls[client].err = err
		c.finishLocked(stream)
	}
}

// finishLocked completes a call. Caller holds mu.
func (c *rawConn) finishLocked(stream uint32) {
	call := &c.calls[c.streams[stream]]
	delete(c.streams, stream)
	call.finished = true
	if !c.singleClient {
		call.done <- struct{}{}
	}
}

func (c *rawConn) readLoop() {
	for {
		if err := c.readFrame(); err != nil {
			c.fail(err)
			return
		}
	}
}

// readFrame reads and handles one frame.
func (c *rawConn) readFrame() error {
	head, err := c.reader.Peek(frameHeaderBytes)
	if err != nil {
		return err
	}
	length := int(head[0])<<16 | int(head[1])<<8 | int(head[2])
	kind, flags := http2.FrameType(head[3]), http2.Flags(head[4])
	stream := binary.BigEndian.Uint32(head[5:]) & (1<<31 - 1)
	c.reader.Discard(frameHeaderBytes)

	switch kind {
	case http2.FrameData:
		return c.readData(stream, length, flags)
	case http2.FrameHeaders:
		return c.readHeaders(stream, length, flags)
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(c.reader, payload); err != nil {
		return err
	}
	switch kind {
	case http2.FrameSettings:
		if !flags.Has(http2.FlagSettingsAck) {
			c.sendFrame(appendFrameHeader(nil, 0, http2.FrameSettings, http2.FlagSettingsAck, 0))
		}
	case http2.FramePing:
		if !flags.Has(http2.FlagPingAck) {
			c.sendFrame(append(appendFrameHeader(nil, length, http2.FramePing, http2.FlagPingAck, 0), payload...))
		}
	case http2.FrameWindowUpdate:
		if stream == 0 {
			c.mu.Lock()
			c.sendWindow += int64(binary.BigEndian.Uint32(payload) & (1<<31 - 1))
			c.sendBlockedLocked()
			c.flushLocked()
			c.mu.Unlock()
		}
	case http2.FrameRSTStream:
		c.mu.Lock()
		if client, ok := c.streams[stream]; ok {
			c.calls[client].err = fmt.Errorf("stream reset with code %d", binary.BigEndian.Uint32(payload))
			c.finishLocked(stream)
		}
		c.mu.Unlock()
	case http2.FrameGoAway:
		return fmt.Errorf("received GOAWAY: %q", payload)
	}
	return nil
}

func (c *rawConn) readData(stream uint32, length int, flags http2.Flags) error {
	if flags.Has(http2.FlagDataPadded) {
		return errors.New("unsupported padded DATA frame")
	}
	call, err := c.callOf(stream)
	if err != nil {
		return err
	}
	c.received += int64(length)
	rest := length
	for call.received < messagePrefixBytes && rest > 0 {
		b, err := c.reader.ReadByte()
		if err != nil {
			return err
		}
		call.prefix[call.received] = b
		call.received++
		rest--
		if call.received == messagePrefixBytes {
			call.length = int(binary.BigEndian.Uint32(call.prefix[1:]))
		}
	}
	call.received += rest
	if keep := min(rest, responseHeadBytes-len(call.responseHead)); keep > 0 {
		call.responseHead = append(call.responseHead, make([]byte, keep)...)
		if _, err := io.ReadFull(c.reader, call.responseHead[len(call.responseHead)-keep:]); err != nil {
			return err
		}
		rest -= keep
	}
	if _, err := c.reader.Discard(rest); err != nil {
		return err
	}
	if c.received > receiveWindow/2 {
		c.sendFrame(binary.BigEndian.AppendUint32(appendFrameHeader(nil, 4, http2.FrameWindowUpdate, 0, 0), uint32(c.received)))
		c.received = 0
	}
	return nil
}

func (c *rawConn) readHeaders(stream uint32, length int, flags http2.Flags) error {
	if flags.Has(http2.FlagHeadersPadded) || flags.Has(http2.FlagHeadersPriority) || !flags.Has(http2.FlagHeadersEndHeaders) {
		return errors.New("unsupported flags in a HEADERS frame")
	}
	call, err := c.callOf(stream)
	if err != nil {
		return err
	}
	block, err := c.reader.Peek(length)
	if err != nil {
		return err
	}
	c.current = call
	if _, err := c.decoder.Write(block); err != nil {
		return err
	}
	c.reader.Discard(length)
	if flags.Has(http2.FlagHeadersEndStream) {
		c.mu.Lock()
		c.finishLocked(stream)
		c.mu.Unlock()
	}
	return nil
}

func (c *rawConn) handleHeaderField(f hpack.HeaderField) {
	switch f.Name {
	case "grpc-status":
		c.current.status = f.Value
	case "grpc-message":
		c.current.message = f.Value
	}
}

func (c *rawConn) callOf(stream uint32) (*rawCall, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	client, ok := c.streams[stream]
	if !ok {
		return nil, fmt.Errorf("frame for unknown stream %d", stream)
	}
	return &c.calls[client], nil
}

// sendFrame queues a connection-level frame and flushes.
func (c *rawConn) sendFrame(frame []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.out, frame...)
	c.flushLocked()
}

func appendFrameHeader(b []byte, length int, kind http2.FrameType, flags http2.Flags, stream uint32) []byte {
	b = append(b, byte(length>>16), byte(length>>8), byte(length), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, stream)
}
