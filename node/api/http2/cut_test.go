package http2

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	xhttp2 "golang.org/x/net/http2"
	"pgregory.net/rapid"
)

// told is all that has come of a connection's bytes. Pieces of a body are put together.
type told struct {
	events strings.Builder
	stream uint32
	body   int
	out    []byte
}

func (r *told) add(e Event) {
	if e.Kind == Body && e.Stream.ID == r.stream && r.body > 0 {
		e.Data = append(make([]byte, r.body), e.Data...)
	} else {
		r.flush()
	}
	if r.stream, r.body = e.Stream.ID, len(e.Data); e.Kind != Body || e.End || r.body == 0 {
		r.body = 0
		fmt.Fprintln(&r.events, describe(e))
	}
}

func (r *told) flush() {
	if r.body > 0 {
		fmt.Fprintf(&r.events, "body %d %d\n", r.stream, r.body)
		r.body = 0
	}
}

// receive gives a new connection the bytes in pieces of the sizes that next returns.
func receive(t fataler, wire []byte, next func() int) *told {
	c := New(1, Config{MaxHeaderBytes: 3000, MaxStreams: 5})
	r := &told{}
	var in Batch
	for len(wire) > 0 {
		n := min(max(next(), 1), len(wire))
		piece := bytes.Clone(wire[:n]) // nothing may be kept of it
		c.Receive(1, piece, &in)
		for _, e := range in.Events {
			r.add(e)
		}
		clear(piece)
		r.out = append(r.out, c.Output(nil)...)
		wire = wire[n:]
		checkInvariants(t, c)
	}
	r.flush()
	return r
}

// fataler is what tests and property tests share.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

// checkInvariants holds the connection to what its fields promise.
func checkInvariants(t fataler, c *Conn) {
	s, waiting, aborted, queued := &c.streams, 0, 0, 0
	for slot, st := range s.slots {
		if int(st.Slot) != slot || st.ID != 0 && s.open[st.ID] != st {
			t.Fatalf("slot %d has %v", slot, st.Stream)
		}
		waiting += st.queuedLen()
		if st.aborted {
			aborted++
		}
		if st.next != nil {
			queued++
		}
		if (st.next != nil) != ((st.awaiting || st.queuedLen() > 0) && st.sendWindow > 0) {
			t.Fatalf("stream %d: %d bytes wait for a window of %d; its owner waits: %v; queued: %v",
				st.ID, st.queuedLen(), st.sendWindow, st.awaiting, st.next != nil)
		}
	}
	if len(s.open)+len(s.free) != len(s.slots) || waiting != c.out.queuedBytes || aborted != s.aborted {
		t.Fatalf("%d open, %d free, %d slots; %d of %d bytes wait; %d of %d aborted",
			len(s.open), len(s.free), len(s.slots), waiting, c.out.queuedBytes, aborted, s.aborted)
	}
	for _, q := range []*streamQueue{&c.out.dataQueue, &c.out.retryQueue, &c.out.writerQueue} {
		for at := q.first; at != nil; {
			if queued--; at.queue != q || (at.queuedLen() > 0) != (q == &c.out.dataQueue) {
				t.Fatalf("stream %d is in a wrong queue", at.ID)
			}
			if at = at.next; at == q.first {
				break
			}
		}
	}
	if queued != 0 {
		t.Fatalf("the queue lacks %d streams", queued)
	}
	if c.out.dataQueue.first != nil && c.sendCapacity() > 0 {
		t.Fatalf("data waits for nothing")
	}
	if c.err == nil && (c.unconsumed < 0 || c.recvWindow < 0 || c.unconsumed+c.recvWindow > maxUnconsumedWindows*c.config.ConnWindow) {
		t.Fatalf("%d bytes are not consumed, and the client may send %d more", c.unconsumed, c.recvWindow)
	}
}

// anyFrame writes a frame as clients do, or nearly.
func anyFrame(t *rapid.T, p *peer, last *uint32) {
	id := *last
	if rapid.IntRange(0, 3).Draw(t, "new") == 0 {
		*last += 2
		id = *last
	} else if rapid.IntRange(0, 3).Draw(t, "old") == 0 {
		id = rapid.Uint32Range(0, *last+2).Draw(t, "stream")
	}
	end := rapid.Bool().Draw(t, "end")
	data := make([]byte, rapid.SampledFrom([]int{0, 1, 9, 300, 5000}).Draw(t, "size"))
	switch rapid.IntRange(0, 11).Draw(t, "frame") {
	case 0, 1, 2:
		p.request(id, end, "x", strings.Repeat("y", len(data)%4000))
	case 3:
		b := p.Block(":method", "GET", ":scheme", "http", ":path", "/", "a", string(data[:len(data)%99]))
		at := rapid.IntRange(0, len(b)).Draw(t, "cut")
		p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: id, EndStream: end, BlockFragment: b[:at]})
		p.WriteContinuation(id, true, b[at:])
	case 4, 5:
		p.WriteData(id, end, data)
	case 6:
		p.WriteDataPadded(id, end, data, make([]byte, rapid.IntRange(0, 255).Draw(t, "padding")))
	case 7:
		p.Headers(id, end, "sum", "1")
	case 8:
		p.WriteRSTStream(id, xhttp2.ErrCodeCancel)
	case 9:
		p.WriteWindowUpdate(id, rapid.Uint32Range(0, maxWindow).Draw(t, "window"))
	case 10:
		p.WritePing(end, [8]byte{})
	case 11:
		p.WriteRawFrame(xhttp2.FrameType(rapid.Byte().Draw(t, "kind")), 0, id, data)
	}
}

func TestReceive_BytesCutAnywhereMeanTheSame(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		p := strangePeer(t, Config{})
		p.Wire.WriteString(preface)
		p.WriteSettings()
		last := uint32(1)
		for range rapid.IntRange(1, 30).Draw(rt, "frames") {
			anyFrame(rt, p, &last)
		}
		wire := p.Wire.Bytes()
		whole := receive(rt, wire, func() int { return len(wire) })
		most := rapid.SampledFrom([]int{1, 2, 20, 3000}).Draw(rt, "most")
		cut := receive(rt, wire, func() int { return rapid.IntRange(1, most).Draw(rt, "piece") })
		if a, b := whole.events.String(), cut.events.String(); a != b {
			rt.Errorf("at once:\n%s\nin pieces:\n%s", a, b)
		}
		if !bytes.Equal(whole.out, cut.out) {
			rt.Errorf("at once it says\n%q\nin pieces\n%q", whole.out, cut.out)
		}
	})
}
