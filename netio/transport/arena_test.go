package transport

import (
	"bytes"
	"testing"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
)

func encodeAndSend(t *Transport, to port.MemberID, class port.Class, message []byte) {
	t.SendEncoded(to, class, len(message), func(b []byte) []byte { return append(b, message...) })
}

// Bursts overflow the arena and the socket's buffer, and the pauses between them reset the arena.
func TestSendEncoded_MessagesArriveIntact(t *testing.T) {
	authority := tlstest.NewAuthority(t, "members")
	own := credentials(t, authority, authority.Issue("member", nil))
	for scheme, secure := range map[string]*tls.Credentials{"http": nil, "https": own} {
		t.Run(scheme, func(t *testing.T) {
			dial := func(c *Config) { c.TLS = secure }
			a := openOn(t, 1, scheme+"://127.0.0.1:0", secure, dial)
			b := openOn(t, 2, scheme+"://127.0.0.1:0", secure, dial)
			introduceAll(a, b)
			reach(t, a, b, 2, "first")
			sizes := []int{9, maxDirectBytes, minArenaBytes + 1, 200 << 10, maxArenaBytes + 1, 77}
			var sent, got [][]byte
			for burst := range 12 {
				for range 1 + burst*burst/4 {
					message := pattern(sizes[len(sent)%len(sizes)], len(sent))
					encodeAndSend(a.Transport, 2, port.Normal, message)
					sent = append(sent, message)
				}
				b.inbox.wait(t, "the burst", func(all []arrival) bool {
					got = got[:0]
					for _, m := range all {
						if string(m.payload) != "first" {
							got = append(got, m.payload)
						}
					}
					return len(got) == len(sent)
				})
			}
			for i := range sent {
				if !bytes.Equal(got[i], sent[i]) {
					t.Fatalf("message %d of %d bytes has changed", i, len(sent[i]))
				}
			}
		})
	}
}

func TestArena_IsReusedAndBounded(t *testing.T) {
	var a arena
	round := func() {
		a.alloc(100 << 10)
		a.alloc(300 << 10)
		a.reset()
	}
	round()
	if n := testing.AllocsPerRun(10, round); n != 0 {
		t.Errorf("a round allocates %v times", n)
	}
	for range 100 {
		if b := a.alloc(100 << 10); len(b) != 0 || cap(b) != 100<<10 {
			t.Fatalf("a buffer has length %d and capacity %d", len(b), cap(b))
		}
	}
	if cap(a.buffer) != maxArenaBytes {
		t.Errorf("the arena has %d bytes", cap(a.buffer))
	}
}
