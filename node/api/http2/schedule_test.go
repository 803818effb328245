package http2

import (
	"encoding/binary"
	"slices"
	"testing"

	xhttp2 "golang.org/x/net/http2"
)

// expectRoom wants so much room on a stream, and to be told of it only if there is any.
func (p *peer) expectRoom(s Stream, want int, told bool) {
	p.Helper()
	if w := p.c.Writable(); slices.Contains(w, s) != told {
		p.Errorf("writable are %v", w)
	}
	if got := p.c.SendWindow(s); got != want {
		p.Errorf("there is room for %d bytes, not %d", got, want)
	}
}

func TestRoom_IsWhatWindowsAndOutputAllow(t *testing.T) {
	p, s := begun(t, Config{MaxOutput: 1000}, 2)
	p.expectRoom(s[0], 1000, false)
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 10})
	p.exchange()
	p.expectRoom(s[0], 10, false)
	if !p.c.Data(s[0], false, make([]byte, 10)) {
		t.Error("there was room")
	}
	p.c.Await(s[0])
	p.expectRoom(s[0], 0, false)
	p.WriteWindowUpdate(s[0].ID, 3)
	p.exchange()
	p.expectRoom(s[0], 3, true)
	p.expectRoom(s[0], 3, false) // once is enough

	// The writer is behind.
	p.WriteWindowUpdate(s[1].ID, 5000)
	p.exchange()
	p.c.Data(s[1], false, make([]byte, 1000))
	p.c.Await(s[0])
	p.expectRoom(s[0], 0, false)
	p.answered()
	p.expectRoom(s[0], 3, true)

	// The connection's window is used up.
	p.WriteWindowUpdate(s[1].ID, 1<<20)
	p.exchange()
	for n := p.c.SendWindow(s[1]); n > 0; n = p.c.SendWindow(s[1]) {
		p.c.Data(s[1], false, make([]byte, n))
		p.answered()
	}
	p.c.Await(s[0])
	p.expectRoom(s[0], 0, false)
	p.WriteWindowUpdate(0, 2)
	p.exchange()
	p.expectRoom(s[0], 2, true)
}

func TestAwait_EndsWithTheRequest(t *testing.T) {
	p, s := begun(t, Config{}, 3)
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 0})
	p.exchange()
	for _, s := range s {
		p.c.Await(s)
		p.expectRoom(s, 0, false)
	}
	p.WriteRSTStream(s[0].ID, xhttp2.ErrCodeCancel)
	p.expect("aborted 1 CANCEL")
	p.expectRoom(s[0], 0, true)
	p.c.Abort(s[1], Cancel)
	p.expectRoom(s[1], 0, true)
	p.c.Await(s[1]) // it has nothing to wait for
	p.expectRoom(s[1], 0, true)
	p.c.Reset(s[2], Cancel)
	p.c.Await(s[2])
	p.expectRoom(s[2], 0, false)
}

// waiting returns a client whose connection's window is used up, and so many owners that wait for it.
func waiting(t *testing.T, n int) (*peer, []Stream) {
	p, all := begun(t, Config{MaxStreams: uint32(n + 1)}, n+1)
	p.c.Data(all[n], true, make([]byte, defaultWindow))
	p.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 1 << 30})
	p.exchange()
	for _, s := range all[:n] {
		p.c.Await(s)
	}
	return p, all[:n]
}

// Each owner has more to send than there ever is room for, and takes what it can get.
func TestAwait_OwnersTakeTurnsAndFewAreWoken(t *testing.T) {
	const owners, rounds = 3000, 2
	p, _ := waiting(t, owners)
	sent, woken, data := map[Stream]int{}, 0, make([]byte, 64<<10)
	for range owners * rounds * sendQuantum / len(data) {
		p.WriteWindowUpdate(0, uint32(len(data)))
		p.exchange()
		for _, s := range slices.Clone(p.c.Writable()) {
			woken++
			n := p.c.SendWindow(s)
			p.c.Data(s, false, data[:n])
			sent[s] += n
			p.c.Await(s)
		}
		p.c.Output(nil)
	}
	for s, n := range sent {
		if n != rounds*sendQuantum || len(sent) != owners {
			t.Fatalf("%d owners have had a turn; that of stream %d has sent %d bytes", len(sent), s.ID, n)
		}
	}
	if woken > 4*owners*rounds {
		t.Errorf("owners were woken %d times for %d turns", woken, owners*rounds)
	}
}

func TestAwait_WhoComesLaterWaitsBehindTheOthers(t *testing.T) {
	p, _ := waiting(t, 100)
	p.request(1001, true)
	p.WriteWindowUpdate(0, 1000)
	p.exchange()
	p.expectRoom(p.in.Events[0].Stream, 0, false)
}

// Nothing follows from their turns but the answer to our ping.
func TestAwait_OwnersThatSendNothingHoldUpNobody(t *testing.T) {
	p, all := waiting(t, 100)
	p.WriteWindowUpdate(0, 64<<10)
	p.exchange()
	named := slices.Clone(p.c.Writable())
	for p.answered() == "ping" {
		p.WritePing(true, [8]byte(binary.BigEndian.AppendUint64(nil, pingSchedule)))
		p.exchange()
		named = append(named, p.c.Writable()...)
	}
	if !slices.Equal(named, all) {
		t.Errorf("%d of %d owners were named", len(named), len(all))
	}
}
