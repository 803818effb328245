package door

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/detcd/detcd/netio/door/doortest"
	ours "github.com/detcd/detcd/node/http2"
)

// A client that is short of processor time reads the goodbye late, and sends a write before that.
func TestClose_AnswersAClientThatHasNotReadTheGoodbye(t *testing.T) {
	d, address := openedDoor(t, doortest.NewSingle(), nil)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	frames := http2.NewFramer(conn, conn)
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	io.WriteString(conn, http2.ClientPreface)
	frames.WriteSettings()
	if _, err := frames.ReadFrame(); err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { closed <- d.Close(doortest.Bounded(t)) }()
	time.Sleep(500 * time.Millisecond)

	var head []byte
	for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":authority", "member"},
		{":path", "/etcdserverpb.KV/Put"}, {"content-type", "application/grpc"}} {
		head = ours.AppendField(head, f[0], f[1])
	}
	frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndHeaders: true, BlockFragment: head})
	frames.WriteData(1, true, []byte("\x00\x00\x00\x00\x03\x0a\x01k"))
	for answered := false; !answered; {
		f, err := frames.ReadFrame()
		if err != nil {
			t.Fatalf("the write is cut off: %v", err)
		}
		h, ok := f.(*http2.MetaHeadersFrame)
		answered = ok && h.StreamEnded()
	}
	conn.Close()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
