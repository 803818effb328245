package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// rawStream is a minimal gRPC client for one stream on its own connection. It passes responses on
// undecoded, usually straight from the read buffer.
//
// Its receive windows are so large that only TCP's flow control can block the server, if the client
// falls behind. It respects the server's windows: a message that does not fit is queued.
type rawStream struct {
	conn net.Conn
	// handle is called for every message on the reading goroutine, and may call send. The bytes are
	// valid until it returns. An error ends the stream.
	handle func(message []byte) error
	done   chan struct{} // closed when the stream has ended
	err    error         // valid after done; nil if the server sent status OK

	mu            sync.Mutex
	queue         []byte // prefixed messages that wait for the send windows
	out           []byte // frames not yet written
	connWindow    int64  // connWindow and streamWindow are the send windows, in bytes
	streamWindow  int64
	initialWindow int64 // the server's SETTINGS_INITIAL_WINDOW_SIZE

	// Used only by the reading goroutine.
	in       []byte // in[from:to] is read and not yet parsed
	from, to int
	dataLeft int    // unread bytes of the current DATA frame
	partial  []byte // an incomplete message
	received int64  // bytes of data since the last window update
	decoder  *hpack.Decoder
	status   string
	message  string
}

const (
	streamID            = 1 // the connection's only stream
	readBufferBytes     = 256 << 10
	maxSendMessageBytes = 16 << 10 // one frame; no workload sends larger messages
)

// dialStream connects to addr and opens a stream, which ends when ctx is done. scratch is an
// optional buffer for reassembling split messages.
func dialStream(ctx context.Context, addr, method string, scratch []byte, handle func(message []byte) error) (*rawStream, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	s := &rawStream{
		conn: conn, handle: handle, done: make(chan struct{}),
		connWindow: 65535, streamWindow: 65535, initialWindow: 65535,
		in: make([]byte, readBufferBytes), partial: scratch[:0],
	}
	s.decoder = hpack.NewDecoder(4096, func(f hpack.HeaderField) {
		switch f.Name {
		case "grpc-status":
			s.status = f.Value
		case "grpc-message":
			s.message = f.Value
		}
	})
	var preface bytes.Buffer
	preface.WriteString(http2.ClientPreface)
	framer := http2.NewFramer(&preface, nil)
	framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow})
	framer.WriteWindowUpdate(0, receiveWindow-65535)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range callHeaders(method, conn.RemoteAddr().String()) {
		encoder.WriteField(f)
	}
	framer.WriteHeaders(http2.HeadersFrameParam{StreamID: streamID, BlockFragment: block.Bytes(), EndHeaders: true})
	if _, err := conn.Write(preface.Bytes()); err != nil {
		conn.Close()
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		defer stop()
		err := s.readLoop()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		s.err = err
		conn.Close()
		close(s.done)
	}()
	return s, nil
}

// close closes the stream and waits for its goroutine to exit.
func (s *rawStream) close() {
	s.conn.Close()
	<-s.done
}

// send queues an encoded message, and never waits for the windows. The caller must flush, except in
// handle: readLoop flushes after each read.
func (s *rawStream) send(message []byte) {
	if messagePrefixBytes+len(message) > maxSendMessageBytes {
		panic(fmt.Sprintf("bench: message of %d bytes exceeds the limit of %d", len(message), maxSendMessageBytes))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, 0) // not compressed
	s.queue = binary.BigEndian.AppendUint32(s.queue, uint32(len(message)))
	s.queue = append(s.queue, message...)
}

// flush writes queued messages as far as the windows allow, in one DATA frame each as grpc-go does.
func (s *rawStream) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := s.queue
	for len(rest) > 0 {
		size := messagePrefixBytes + int(binary.BigEndian.Uint32(rest[1:]))
		if int64(size) > min(s.connWindow, s.streamWindow) {
			break
		}
		s.connWindow -= int64(size)
		s.streamWindow -= int64(size)
		s.out = appendFrameHeader(s.out, size, http2.FrameData, 0, streamID)
		s.out = append(s.out, rest[:size]...)
		rest = rest[size:]
	}
	s.queue = append(s.queue[:0], rest...)
	if len(s.out) == 0 {
		return nil
	}
	_, err := s.conn.Write(s.out)
	s.out = s.out[:0]
	return err
}

// closeSend half-closes the stream. All messages must have been flushed.
func (s *rawStream) closeSend() error {
	s.mu.Lock()
	s.out = appendFrameHeader(s.out, 0, http2.FrameData, http2.FlagDataEndStream, streamID)
	s.mu.Unlock()
	return s.flush()
}

// readLoop reads until the stream ends.
func (s *rawStream) readLoop() error {
	for {
		if s.from > 0 {
			s.to = copy(s.in, s.in[s.from:s.to])
			s.from = 0
		}
		n, err := s.conn.Read(s.in[s.to:])
		if err != nil {
			return err
		}
		s.to += n
		for {
			used, ended, err := s.handleFrame(s.in[s.from:s.to])
			if ended || err != nil {
				return err
			}
			if used == 0 {
				break
			}
			s.from += used
		}
		if err := s.flush(); err != nil {
			return err
		}
	}
}

// handleFrame consumes one frame, or part of a DATA frame, from b. It returns the bytes used, or 0
// if it needs more.
func (s *rawStream) handleFrame(b []byte) (used int, ended bool, err error) {
	if s.dataLeft > 0 {
		n := min(s.dataLeft, len(b))
		s.dataLeft -= n
		return n, false, s.handleData(b[:n])
	}
	if len(b) < frameHeaderBytes {
		return 0, false, nil
	}
	length := int(b[0])<<16 | int(b[1])<<8 | int(b[2])
	kind, flags := http2.FrameType(b[3]), http2.Flags(b[4])
	if kind == http2.FrameData {
		if flags.Has(http2.FlagDataPadded) || flags.Has(http2.FlagDataEndStream) {
			return 0, false, errors.New("unsupported flags in a DATA frame")
		}
		s.dataLeft = length
		s.received += int64(length)
		if s.received > receiveWindow/2 {
			s.sendWindowUpdate(s.received)
			s.received = 0
		}
		return frameHeaderBytes, false, nil
	}
	frameBytes := frameHeaderBytes + length
	if frameBytes > len(s.in) {
		return 0, false, fmt.Errorf("frame of %d bytes exceeds the read buffer", length)
	}
	if len(b) < frameBytes {
		return 0, false, nil
	}
	ended, err = s.handleControl(kind, flags, b[frameHeaderBytes:frameBytes], binary.BigEndian.Uint32(b[5:])&(1<<31-1))
	return frameBytes, ended, err
}

// handleData splits the payload of DATA frames into messages.
func (s *rawStream) handleData(b []byte) error {
	for len(b) > 0 {
		if len(s.partial) == 0 && len(b) >= messagePrefixBytes {
			// A complete message is handled in place.
			if end := messagePrefixBytes + int(binary.BigEndian.Uint32(b[1:])); end <= len(b) {
				if err := s.handle(b[messagePrefixBytes:end]); err != nil {
					return err
				}
				b = b[end:]
				continue
			}
		}
		end := messagePrefixBytes
		if len(s.partial) >= messagePrefixBytes {
			end += int(binary.BigEndian.Uint32(s.partial[1:]))
		}
		n := min(end-len(s.partial), len(b))
		s.partial = append(slices.Grow(s.partial, end-len(s.partial)), b[:n]...)
		b = b[n:]
		if len(s.partial) < messagePrefixBytes || len(s.partial) < messagePrefixBytes+int(binary.BigEndian.Uint32(s.partial[1:])) {
			continue
		}
		if err := s.handle(s.partial[messagePrefixBytes:]); err != nil {
			return err
		}
		s.partial = s.partial[:0]
	}
	return nil
}

// handleControl handles a frame other than DATA.
func (s *rawStream) handleControl(kind http2.FrameType, flags http2.Flags, payload []byte, stream uint32) (ended bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch kind {
	case http2.FrameSettings:
		if flags.Has(http2.FlagSettingsAck) {
			return false, nil
		}
		for ; len(payload) >= 6; payload = payload[6:] {
			if http2.SettingID(binary.BigEndian.Uint16(payload)) == http2.SettingInitialWindowSize {
				window := int64(binary.BigEndian.Uint32(payload[2:]))
				s.streamWindow += window - s.initialWindow
				s.initialWindow = window
			}
		}
		s.out = appendFrameHeader(s.out, 0, http2.FrameSettings, http2.FlagSettingsAck, 0)
	case http2.FramePing:
		if !flags.Has(http2.FlagPingAck) {
			s.out = append(appendFrameHeader(s.out, len(payload), http2.FramePing, http2.FlagPingAck, 0), payload...)
		}
	case http2.FrameWindowUpdate:
		if len(payload) != 4 {
			return false, fmt.Errorf("invalid WINDOW_UPDATE of %d bytes", len(payload))
		}
		n := int64(binary.BigEndian.Uint32(payload) & (1<<31 - 1))
		if stream == 0 {
			s.connWindow += n
		} else {
			s.streamWindow += n
		}
	case http2.FrameHeaders:
		const unused = http2.FlagHeadersPadded | http2.FlagHeadersPriority
		if flags&unused != 0 || !flags.Has(http2.FlagHeadersEndHeaders) {
			return false, errors.New("unsupported flags in a HEADERS frame")
		}
		if _, err := s.decoder.Write(payload); err != nil {
			return false, err
		}
		if !flags.Has(http2.FlagHeadersEndStream) {
			return false, nil
		}
		if len(s.partial) > 0 {
			return true, fmt.Errorf("the stream ended within a message; status %q: %s", s.status, s.message)
		}
		if s.status != "0" {
			return true, fmt.Errorf("grpc status %q: %s", s.status, s.message)
		}
		return true, nil
	case http2.FrameRSTStream:
		return true, fmt.Errorf("stream reset: % x", payload)
	case http2.FrameGoAway:
		return true, fmt.Errorf("received GOAWAY: %q", payload)
	}
	return false, nil
}

// sendWindowUpdate queues updates that extend both receive windows by n bytes.
func (s *rawStream) sendWindowUpdate(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stream := range []uint32{0, streamID} {
		s.out = binary.BigEndian.AppendUint32(appendFrameHeader(s.out, 4, http2.FrameWindowUpdate, 0, stream), uint32(n))
	}
}
