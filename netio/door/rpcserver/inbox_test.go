package rpcserver

import (
	"strconv"
	"testing"
)

// A handler that stays some messages behind never empties its inbox.
func TestInbox_KeepsTheOrderInBoundedMemory(t *testing.T) {
	for _, behind := range []int{0, 1, keptMessages - 1, keptMessages, 100} {
		var b inbox
		b.init()
		const all = 5000
		for i := range all + behind {
			if i < all {
				early := b.add(message{data: []byte(strconv.Itoa(i))})
				if want := min(i, behind) < keptMessages; early != want {
					t.Fatalf("%d behind: message %d is taken early: %v", behind, i, early)
				}
			}
			if i < behind {
				continue
			}
			if m, err := b.take(t.Context()); err != nil || string(m.data) != strconv.Itoa(i-behind) {
				t.Fatalf("%d behind: message %d is %q, error %v", behind, i-behind, m.data, err)
			}
			if cap(b.queue) > 5*(behind+1) {
				t.Fatalf("%d behind: room for %d messages", behind, cap(b.queue))
			}
		}
		if b.bytes != 0 || cap(b.queue) > 2*keptMessages {
			t.Errorf("%d behind: %d bytes and room for %d are left", behind, b.bytes, cap(b.queue))
		}
	}
}
