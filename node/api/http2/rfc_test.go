package http2

import (
	"strings"
	"testing"

	xhttp2 "golang.org/x/net/http2"
)

// TestRFC9113 has a line for each rule that a server can be seen to keep. What came of the frames
// is written as the events, and after a > the answer.
func TestRFC9113(t *testing.T) {
	const goneBy = "gone; > goaway "
	tests := []struct {
		section, rule string
		do            func(p *peer)
		want          string
	}{
		{"4.1", "unknown frames are ignored", func(p *peer) {
			p.WriteRawFrame(0x77, 0xff, 5, make([]byte, 300))
			p.WritePing(false, [8]byte{'a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'})
		}, "> pong abcdefgh"},
		{"4.2", "a frame larger than 2^14 ends the connection", func(p *peer) {
			p.WriteRawFrame(frameData, 0, 1, make([]byte, maxFrameSize+1))
		}, goneBy + "0 FRAME_SIZE_ERROR"},
		{"4.3", "a header block that can't be decoded ends the connection", func(p *peer) {
			p.WriteRawFrame(frameHeaders, flagEndHeaders, 1, []byte{0x40})
		}, goneBy + "1 COMPRESSION_ERROR"},
		{"4.3", "no frame comes between those of a header block", func(p *peer) {
			p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, BlockFragment: p.Block("a", "b")})
			p.WritePing(false, [8]byte{})
		}, goneBy + "1 PROTOCOL_ERROR"},
		{"5.1", "DATA on an idle stream", func(p *peer) {
			p.WriteData(1, true, nil)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"5.1", "RST_STREAM on an idle stream", func(p *peer) {
			p.WriteRSTStream(1, xhttp2.ErrCodeCancel)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"5.1", "WINDOW_UPDATE on an idle stream", func(p *peer) {
			p.WriteWindowUpdate(1, 1)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"5.1", "DATA after the client's end", func(p *peer) {
			p.request(1, true)
			p.WriteData(1, true, []byte("x"))
		}, "begin 1 POST /a end; aborted 1 STREAM_CLOSED; > reset 1 STREAM_CLOSED"},
		{"5.1", "HEADERS after the client's end", func(p *peer) {
			p.request(1, true)
			p.request(1, true)
		}, "begin 1 POST /a end; aborted 1 STREAM_CLOSED; > reset 1 STREAM_CLOSED"},
		{"5.1", "WINDOW_UPDATE, PRIORITY and RST_STREAM after it are fine", func(p *peer) {
			p.request(1, true)
			p.WriteWindowUpdate(1, 1)
			p.WritePriority(1, xhttp2.PriorityParam{StreamDep: 3})
			p.WriteRSTStream(1, xhttp2.ErrCodeCancel)
			p.WriteRSTStream(1, xhttp2.ErrCodeCancel)
			p.WriteWindowUpdate(1, 1)
		}, "begin 1 POST /a end; aborted 1 CANCEL"},
		{"5.1", "HEADERS for a request that was answered", func(p *peer) {
			p.request(1, true)
			p.exchange()
			p.c.Headers(Stream{ID: 1}, nil, true)
			p.request(1, true)
		}, "gone; > headers 1 end; goaway 1 STREAM_CLOSED"},
		{"5.1", "DATA for a request that was answered", func(p *peer) {
			p.request(1, true)
			p.exchange()
			p.c.Headers(Stream{ID: 1}, nil, true)
			p.WriteData(1, true, []byte("x"))
		}, "> headers 1 end; reset 1 STREAM_CLOSED"},
		{"5.1", "frames that were under way when we reset the stream", func(p *peer) {
			p.request(1, false)
			p.exchange()
			p.c.Reset(Stream{ID: 1}, Cancel)
			p.WriteData(1, false, []byte("x"))
			p.Headers(1, true, "checksum", "7")
			p.request(3, true, "checksum", "7")
		}, "begin 3 POST /a checksum=7 end; > reset 1 CANCEL"},
		{"5.1.1", "a client's streams have odd numbers", func(p *peer) {
			p.request(2, true)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"5.1.1", "the numbers rise", func(p *peer) {
			p.request(5, true)
			p.request(3, true)
		}, "begin 5 POST /a end; " + goneBy + "5 PROTOCOL_ERROR"},
		{"5.1.2", "more streams than agreed are refused", func(p *peer) {
			for id := uint32(1); id <= 7; id += 2 {
				p.request(id, true)
			}
		}, "begin 1 POST /a end; begin 3 POST /a end; begin 5 POST /a end; > reset 7 REFUSED_STREAM"},
		{"5.3", "priorities are ignored", func(p *peer) {
			p.WritePriority(9, xhttp2.PriorityParam{StreamDep: 7, Exclusive: true, Weight: 3})
			p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, EndStream: true, EndHeaders: true,
				BlockFragment: p.Block(":method", "GET", ":scheme", "http", ":path", "/"),
				Priority:      xhttp2.PriorityParam{StreamDep: 9, Weight: 1}, PadLength: 20})
		}, "begin 1 GET / end"},
		{"6.1", "padding is no data, but counts for windows", func(p *peer) {
			p.request(1, false, "content-length", "3")
			p.WriteDataPadded(1, true, []byte("abc"), make([]byte, 255))
		}, "begin 1 POST /a content-length=3; body 1 3 end"},
		{"6.1", "an end with nothing but padding", func(p *peer) {
			p.request(1, false)
			p.WriteDataPadded(1, true, nil, make([]byte, 9))
		}, "begin 1 POST /a; body 1 0 end"},
		{"6.1", "more padding than payload", func(p *peer) {
			p.request(1, false)
			p.WriteRawFrame(frameData, flagPadded, 1, []byte{2, 0})
		}, "begin 1 POST /a; " + goneBy + "1 PROTOCOL_ERROR"},
		{"6.1", "a padded frame without a length of its padding", func(p *peer) {
			p.request(1, false)
			p.WriteRawFrame(frameData, flagPadded, 1, nil)
		}, "begin 1 POST /a; " + goneBy + "1 FRAME_SIZE_ERROR"},
		{"6.2", "more padding than header block", func(p *peer) {
			p.WriteRawFrame(frameHeaders, flagPadded|flagEndHeaders, 1, []byte{2, 0x82})
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.2", "HEADERS that end before their priority", func(p *peer) {
			p.WriteRawFrame(frameHeaders, flagPriority|flagEndHeaders, 1, make([]byte, 4))
		}, goneBy + "0 FRAME_SIZE_ERROR"},
		{"6.3", "PRIORITY without a stream", func(p *peer) {
			p.WritePriority(0, xhttp2.PriorityParam{})
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.3", "PRIORITY of a wrong size", func(p *peer) {
			p.request(1, true)
			p.WriteRawFrame(framePriority, 0, 1, make([]byte, 4))
			p.request(3, true)
			p.WritePriority(3, xhttp2.PriorityParam{StreamDep: 3})
		}, "begin 1 POST /a end; aborted 1 FRAME_SIZE_ERROR; begin 3 POST /a end; " +
			"aborted 3 PROTOCOL_ERROR; > reset 1 FRAME_SIZE_ERROR; reset 3 PROTOCOL_ERROR"},
		{"6.4", "RST_STREAM of a wrong size", func(p *peer) {
			p.request(1, false)
			p.WriteRawFrame(frameRSTStream, 0, 1, make([]byte, 5))
		}, "begin 1 POST /a; " + goneBy + "1 FRAME_SIZE_ERROR"},
		{"6.5", "settings are acknowledged", func(p *peer) {
			p.WriteSettings(xhttp2.Setting{ID: 0x99, Val: 1}, xhttp2.Setting{ID: 3, Val: 1})
			p.WriteSettingsAck()
		}, "> settings ack"},
		{"6.5", "an acknowledgement has no payload", func(p *peer) {
			p.WriteRawFrame(frameSettings, flagAck, 0, make([]byte, 6))
		}, goneBy + "0 FRAME_SIZE_ERROR"},
		{"6.5", "settings belong to no stream", func(p *peer) {
			p.WriteRawFrame(frameSettings, 0, 1, nil)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.5.2", "pushes are allowed by 0 or 1", func(p *peer) {
			p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingEnablePush, Val: 2})
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.5.2", "frames can't be smaller than 2^14", func(p *peer) {
			p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingMaxFrameSize, Val: 1<<14 - 1})
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.5.2", "a window of more than 2^31-1", func(p *peer) {
			p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1 << 31})
		}, goneBy + "0 FLOW_CONTROL_ERROR"},
		{"6.6", "a client does not push", func(p *peer) {
			p.WritePushPromise(xhttp2.PushPromiseParam{StreamID: 1, PromiseID: 2, EndHeaders: true})
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.7", "pings are answered, and answers are not", func(p *peer) {
			p.WritePing(true, [8]byte{1})
			p.WritePing(false, [8]byte{'1', '2', '3', '4', '5', '6', '7', '8'})
		}, "> pong 12345678"},
		{"6.7", "pings belong to no stream", func(p *peer) {
			p.WriteRawFrame(framePing, 0, 1, make([]byte, 8))
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.7", "a ping of a wrong size", func(p *peer) {
			p.WriteRawFrame(framePing, 0, 0, make([]byte, 7))
		}, goneBy + "0 FRAME_SIZE_ERROR"},
		{"6.8", "GOAWAY belongs to no stream", func(p *peer) {
			p.WriteRawFrame(frameGoAway, 0, 1, make([]byte, 8))
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.8", "a client's GOAWAY ends nothing that is under way", func(p *peer) {
			p.request(1, false)
			p.WriteGoAway(0, xhttp2.ErrCodeNo, []byte("bye"))
			p.WriteData(1, true, []byte("x"))
		}, "begin 1 POST /a; body 1 1 end"},
		{"6.9", "a stream's window grows by nothing", func(p *peer) {
			p.request(1, true)
			p.WriteWindowUpdate(1, 0)
		}, "begin 1 POST /a end; aborted 1 PROTOCOL_ERROR; > reset 1 PROTOCOL_ERROR"},
		{"6.9", "the connection's window grows by nothing", func(p *peer) {
			p.WriteWindowUpdate(0, 0)
		}, goneBy + "0 PROTOCOL_ERROR"},
		{"6.9.1", "a stream's window overflows", func(p *peer) {
			p.request(1, true)
			p.WriteWindowUpdate(1, maxWindow)
		}, "begin 1 POST /a end; aborted 1 FLOW_CONTROL_ERROR; > reset 1 FLOW_CONTROL_ERROR"},
		{"6.9.1", "the connection's window overflows", func(p *peer) {
			p.WriteWindowUpdate(0, maxWindow)
		}, goneBy + "0 FLOW_CONTROL_ERROR"},
		{"6.9.2", "a setting makes a stream's window overflow", func(p *peer) {
			p.request(1, true)
			p.WriteWindowUpdate(1, maxWindow-defaultWindow)
			p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: defaultWindow + 1})
		}, "begin 1 POST /a end; gone; > settings ack; goaway 1 FLOW_CONTROL_ERROR"},
		{"6.10", "CONTINUATION without a header block", func(p *peer) {
			p.request(1, true)
			p.WriteContinuation(1, true, nil)
		}, "begin 1 POST /a end; " + goneBy + "1 PROTOCOL_ERROR"},
		{"6.10", "a header block in pieces", func(p *peer) {
			b := p.Block(":method", "GET", ":scheme", "http", ":path", "/long", "x", "y")
			p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, EndStream: true, BlockFragment: b[:3]})
			p.WriteContinuation(1, false, b[3:8])
			p.WriteContinuation(1, false, nil)
			p.WriteContinuation(1, true, b[8:])
		}, "begin 1 GET /long x=y end"},
		{"8.1", "trailers", func(p *peer) {
			p.request(1, false)
			p.WriteData(1, false, []byte("abc"))
			p.Headers(1, true, "sum", "3")
		}, "begin 1 POST /a; body 1 3; trailers 1 sum=3 end"},
		{"8.1", "trailers that do not end the request", func(p *peer) {
			p.request(1, false)
			p.Headers(1, false, "sum", "3")
		}, "begin 1 POST /a; aborted 1 PROTOCOL_ERROR; > reset 1 PROTOCOL_ERROR"},
		{"8.1", "an answer before the request's end stops the request", func(p *peer) {
			p.request(1, false)
			p.exchange()
			p.c.Headers(Stream{ID: 1}, AppendField(nil, ":status", "413"), true)
		}, "> headers 1 :status=413 end; reset 1 NO_ERROR"},
		{"8.1.1", "a body shorter than declared", func(p *peer) {
			p.request(1, false, "content-length", "4")
			p.WriteData(1, true, []byte("abc"))
		}, "begin 1 POST /a content-length=4; aborted 1 PROTOCOL_ERROR; > reset 1 PROTOCOL_ERROR"},
		{"8.1.1", "a body longer than declared", func(p *peer) {
			p.request(1, false, "content-length", "4")
			p.exchange()
			p.WriteData(1, false, []byte("abc"))
			p.WriteData(1, false, []byte("de"))
		}, "body 1 3; aborted 1 PROTOCOL_ERROR; > reset 1 PROTOCOL_ERROR"},
		{"8.1.1", "a declared body that does not come", func(p *peer) {
			p.request(1, true, "content-length", "4")
		}, "> reset 1 PROTOCOL_ERROR"},
		{"8.1.1", "trailers in place of the rest of the body", func(p *peer) {
			p.request(1, false, "content-length", "4")
			p.Headers(1, true, "sum", "3")
		}, "begin 1 POST /a content-length=4; aborted 1 PROTOCOL_ERROR; > reset 1 PROTOCOL_ERROR"},
		{"8.3", "a second :authority after an empty one", func(p *peer) {
			p.request(1, false, ":authority", "")
			p.request(3, false, ":authority", "", ":authority", "a:1")
		}, "begin 1 POST /a; > reset 3 PROTOCOL_ERROR"},
		{"8.5", "CONNECT", func(p *peer) {
			p.Headers(1, false, ":method", "CONNECT", ":authority", "a:1")
			p.Headers(3, false, ":method", "CONNECT", ":authority", "a:1", ":path", "/")
		}, "begin 1 CONNECT ; > reset 3 PROTOCOL_ERROR"},
	}
	for _, test := range tests {
		t.Run(test.section+" "+strings.ReplaceAll(test.rule, "/", "|"), func(t *testing.T) {
			p := newPeer(t, Config{MaxStreams: 3})
			test.do(p)
			if got := p.exchange(); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

// The owner answers while a header block for the same stream is under way.
func TestHeaders_InPiecesForARequestThatEndsMeanwhile(t *testing.T) {
	for _, test := range []struct {
		ended bool // the request, before the block
		want  string
	}{
		{false, "begin 3 POST /a end"},
		{true, "gone; > goaway 1 STREAM_CLOSED"},
	} {
		p := newPeer(t, Config{})
		p.request(1, test.ended)
		b := p.Block("sum", "1")
		p.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, EndStream: true, BlockFragment: b[:2]})
		p.exchange()
		p.c.Headers(Stream{ID: 1}, nil, true)
		p.answered()
		p.WriteContinuation(1, true, b[2:])
		p.request(3, true)
		p.expect(test.want)
	}
}

// Section 8.2 and 8.3.
func TestRFC9113_MalformedRequests(t *testing.T) {
	const get = ":method GET :scheme http :path / "
	tests := []struct{ name, fields string }{
		{"no method", ":scheme http :path /"},
		{"no scheme", ":method GET :path /"},
		{"no path", ":method GET :scheme http"},
		{"an empty path", ":method GET :scheme http :path "},
		{"two paths", get + ":path /"},
		{"an unknown pseudo-header", get + ":x y"},
		{"a pseudo-header of answers", get + ":status 200"},
		{"a pseudo-header behind a field", ":method GET :scheme http a b :path /"},
		{"upper case", get + "Accept x"},
		{"a colon in a name", get + "a:b x"},
		{"an empty name", get + " x"},
		{"a line break", get + "a x\r\nb:c"},
		{"a zero byte in the path", ":method GET :scheme http :path /\x00"},
		{"connection", get + "connection close"},
		{"transfer-encoding", get + "transfer-encoding chunked"},
		{"te", get + "te gzip"},
		{"a length that is no number", get + "content-length +1"},
		{"two lengths", get + "content-length 1 content-length 2"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := newPeer(t, Config{})
			p.Headers(1, false, strings.Split(test.fields, " ")...)
			p.request(3, true, "te", "trailers")
			want := "begin 3 POST /a te=trailers end; > reset 1 PROTOCOL_ERROR"
			if got := p.exchange(); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

func TestPreface(t *testing.T) {
	p := strangePeer(t, Config{})
	if got := p.answered(); got != "settings; window 0 +4128769" {
		t.Errorf("before the client has said anything: %s", got)
	}
	p.Wire.WriteString(preface)
	p.WritePing(false, [8]byte{})
	if got := p.exchange(); got != "gone; > goaway 0 PROTOCOL_ERROR" {
		t.Errorf("PING in place of SETTINGS: %s", got)
	}
	p = strangePeer(t, Config{})
	p.Wire.WriteString("GET / HTTP/1.1\r\n")
	if got := p.exchange(); got != "gone" || p.c.Err() == nil {
		t.Errorf("HTTP/1: %s, %v", got, p.c.Err())
	}
}
