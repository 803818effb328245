package node

import (
	"fmt"
	"runtime"
	"testing"
	"weak"

	"github.com/detcd/detcd/node/port"
)

// A new leader probes each follower, and resends all entries at each heartbeat until the follower
// acknowledges some. With a slow disk that takes long, and each message adds only a few entries.
func TestResentEntries_DoNotKeepTheirMessagesInMemory(t *testing.T) {
	c, slow := slowMember(t, 3, nil)
	slow.stall(40 * tick)
	c.elect(2)
	type message struct {
		data  weak.Pointer[byte]
		bytes int
	}
	var received []message
	c.lose = func(_, to port.MemberID, payload []byte) bool {
		if to == slow.id {
			received = append(received, message{weak.Make(&payload[0]), len(payload)})
		}
		return false
	}
	const puts, valueBytes = 20, 900
	for i := range puts {
		request := put(fmt.Sprint("k", i), 0)
		request.Put.Value = make([]byte, valueBytes)
		c.testMember(2).apply(request)
		c.run(tick)
	}
	runtime.GC()
	sent, retained := 0, 0
	for _, m := range received {
		sent += m.bytes
		if m.data.Value() != nil {
			retained += m.bytes
		}
	}
	if sent < 5*puts*valueBytes {
		t.Fatalf("the leader sent only %d bytes, so it did not resend", sent)
	}
	if retained > 2*puts*valueBytes {
		t.Errorf("%d bytes of values keep %d bytes of messages in memory", puts*valueBytes, retained)
	}
	runtime.KeepAlive(c)
}
