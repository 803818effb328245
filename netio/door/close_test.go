package door

import (
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/detcd/detcd/netio/door/doortest"
	"github.com/detcd/detcd/node/http2/frametest"
)

// A client that is short of processor time reads the goodbye late, and sends a write before that.
func TestClose_AnswersAClientThatHasNotReadTheGoodbye(t *testing.T) {
	d, address := openedDoor(t, doortest.NewSingle(), nil)
	c := frametest.Dial(t, address)
	if _, err := c.Next(); err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { closed <- d.Close(doortest.Bounded(t)) }()
	time.Sleep(500 * time.Millisecond)

	c.Call(1, "/etcdserverpb.KV/Put", "\x0a\x01k")
	if a, err := c.Await(1); err != nil || a.Reset != "" {
		t.Fatalf("the write is cut off: %v, %v", a, err)
	}
	c.Conn.Close()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

func TestDrain_ASilentIdleClientDoesNotDelayTheClose(t *testing.T) {
	d, address := openedDoor(t, doortest.NewSingle(), nil)
	c := frametest.Dial(t, address)
	if _, err := c.Next(); err != nil {
		t.Fatal(err)
	}
	d.Drain(doortest.Bounded(t))
	// The second GOAWAY would follow only the timeout of the ping that this client ignores.
	goAways := 0
	for frames := http2.NewFramer(nil, c.Conn); ; {
		f, err := frames.ReadFrame()
		if err != nil {
			break
		}
		if f.Header().Type == http2.FrameGoAway {
			goAways++
		}
	}
	if err := d.Close(doortest.Bounded(t)); err != nil || goAways != 1 {
		t.Errorf("%d GOAWAY frames, want 1; error %v", goAways, err)
	}
}
