package door

import (
	"testing"
	"time"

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
