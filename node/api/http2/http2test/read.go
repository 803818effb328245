package http2test

import (
	"encoding/binary"
	"slices"

	"golang.org/x/net/http2/hpack"
)

// Read processes the server's output, which must be complete frames.
func (c *Client) Read(out []byte) {
	for len(out) > 0 {
		if len(out) < frameHeaderLen {
			c.t.Fatalf("truncated frame header: %q", out)
		}
		n, kind, flags := int(out[0])<<16|int(out[1])<<8|int(out[2]), out[3], out[4]
		id := binary.BigEndian.Uint32(out[5:])
		if n > maxFrameSize || len(out) < frameHeaderLen+n {
			c.t.Fatalf("oversized or truncated frame: length %d, %d bytes received", n, len(out)-frameHeaderLen)
		}
		p := out[frameHeaderLen : frameHeaderLen+n]
		if out = out[frameHeaderLen+n:]; kind == Headers {
			for flags&flagEndHeaders == 0 {
				p, flags, out = c.joinBlock(id, p, flags, out)
			}
		}
		c.handleFrame(kind, flags, id, p)
	}
}

// joinBlock appends the next frame, which must be a CONTINUATION, to a header block.
func (c *Client) joinBlock(id uint32, p []byte, flags byte, out []byte) ([]byte, byte, []byte) {
	if len(out) < frameHeaderLen || out[3] != Continuation || binary.BigEndian.Uint32(out[5:]) != id {
		c.t.Fatalf("the header block of stream %d is interrupted", id)
	}
	n := frameHeaderLen + (int(out[0])<<16 | int(out[1])<<8 | int(out[2]))
	return slices.Concat(p, out[frameHeaderLen:n]), flags | out[4]&flagEndHeaders, out[n:]
}

func (c *Client) handleFrame(kind, flags byte, id uint32, p []byte) {
	if c.Ended {
		c.t.Fatalf("frame of type %d after the end of the connection", kind)
	}
	s := c.Stream(id)
	if kind <= Headers && (s == nil || s.Complete || s.Reset) {
		c.t.Fatalf("response on stream %d, which is not open: %+v", id, s)
	}
	switch kind {
	case Data:
		c.recvWindow -= len(p)
		s.recvWindow -= len(p)
		if len(p) > 0 && (c.recvWindow < 0 || s.recvWindow < 0) {
			c.t.Fatalf("%d bytes on stream %d exceed a window: stream %d, connection %d", len(p), id, s.recvWindow, c.recvWindow)
		}
		s.Body = append(s.Body, p...)
		s.Complete = flags&flagEnd != 0
	case Headers:
		fields, err := c.decoder.DecodeFull(p)
		if err != nil {
			c.t.Fatalf("headers on stream %d: %v", id, err)
		}
		s.HeaderBlocks = append(s.HeaderBlocks, fields)
		s.Complete = flags&flagEnd != 0
	case Reset:
		c.handleReset(s, id, binary.BigEndian.Uint32(p))
	case Settings:
		c.handleSettings(flags, p)
	case Ping:
		if flags&flagAck == 0 && (c.Legal || c.program.Chance(200)) {
			c.Frame(Ping, flagAck, 0, p)
		}
	case GoAway:
		c.handleGoAway(binary.BigEndian.Uint32(p), binary.BigEndian.Uint32(p[4:]), p[8:])
	case Window:
		n := int(binary.BigEndian.Uint32(p))
		if id == 0 {
			c.sendWindow += n
		} else if s != nil {
			s.sendWindow += n
		}
		if n == 0 || c.sendWindow > maxWindow {
			c.t.Fatalf("invalid window update on stream %d: increment %d, connection window %d", id, n, c.sendWindow)
		}
	default:
		c.t.Fatalf("unexpected frame of type %d", kind)
	}
}

// handleReset handles RST_STREAM. After a complete response, it only cancels the rest of the
// request body.
func (c *Client) handleReset(s *Stream, id, code uint32) {
	switch {
	case s == nil:
		if c.Legal {
			c.t.Fatalf("stream %d is reset, which the client has not opened", id)
		}
	case c.Legal && s.Reset:
		c.t.Fatalf("stream %d is reset twice", id)
	case c.Legal && s.Complete && code != NoError:
		c.t.Fatalf("stream %d is reset with code %d after its response", id, code)
	case !s.Reset:
		s.Reset = true
		s.Code = code
	}
}

func (c *Client) handleSettings(flags byte, p []byte) {
	if flags&flagAck != 0 {
		if len(c.unackedWindows) == 0 {
			c.t.Fatalf("SETTINGS ack without pending SETTINGS")
		}
		for _, s := range c.Streams {
			s.recvWindow += c.unackedWindows[0] - c.initialRecvWindow
		}
		c.initialRecvWindow = c.unackedWindows[0]
		c.unackedWindows = c.unackedWindows[1:]
		return
	}
	for ; len(p) >= 6; p = p[6:] {
		if v := int(binary.BigEndian.Uint32(p[2:])); binary.BigEndian.Uint16(p) == settingWindow {
			for _, s := range c.Streams {
				s.sendWindow += v - c.initialSendWindow
			}
			c.initialSendWindow = v
		}
	}
	c.Frame(Settings, flagAck, 0, nil)
}

func (c *Client) handleGoAway(last, code uint32, reason []byte) {
	if last > c.LastServed {
		c.t.Fatalf("GOAWAY raises the last stream id from %d to %d", c.LastServed, last)
	}
	c.GotGoAway = true
	c.LastServed = last
	if code == NoError {
		return
	}
	c.Ended = true
	if c.Legal {
		c.t.Fatalf("GOAWAY with code %d, although the client obeyed the protocol: %s", code, reason)
	}
}

// Field returns the value of a response field, or "".
func (s *Stream) Field(name string) string {
	for _, head := range s.HeaderBlocks {
		if i := slices.IndexFunc(head, func(f hpack.HeaderField) bool { return f.Name == name }); i >= 0 {
			return head[i].Value
		}
	}
	return ""
}
