package links

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
)

func TestPendingHandshakes_TheOldestOfTheAddressWithTheMostMakesWay(t *testing.T) {
	l := PendingHandshakes[string]{Size: 4}
	now := port.Instant(time.Hour)
	enter := func(host, conn string) (thrown string, wait time.Duration) {
		victim, wait := l.Enter(now, &PendingConn[string]{Conn: conn, Host: host})
		if victim != nil {
			thrown = victim.Conn
		}
		return thrown, wait
	}
	for _, from := range [][2]string{{"::1", "a"}, {"10.0.0.1", "b"}, {"10.0.0.2", "c"}, {"10.0.0.1", "d"}} {
		if thrown, wait := enter(from[0], from[1]); thrown != "" || wait != 0 {
			t.Errorf("%s: %q was thrown out, wait %v", from[1], thrown, wait)
		}
		now = now.Add(time.Millisecond)
	}
	// None has been there for long enough.
	if thrown, wait := enter("10.0.0.3", "e"); thrown != "" || wait != silentGrace-3*time.Millisecond {
		t.Errorf("with only new connections pending: %q was thrown out, wait %v", thrown, wait)
	}
	now = now.Add(silentGrace)
	for _, c := range []struct{ host, conn, thrown string }{
		{"10.0.0.3", "f", "b"}, // of the address that has two
		{"10.0.0.3", "g", "a"}, // all have one: the oldest
		{"10.0.0.4", "h", "f"},
		{"10.0.0.4", "i", "c"},
	} {
		if thrown, wait := enter(c.host, c.conn); thrown != c.thrown || wait != 0 {
			t.Errorf("%s takes the place of %q, wait %v, want %s", c.conn, thrown, wait, c.thrown)
		}
		now = now.Add(silentGrace)
	}
	// Who leaves makes room for all.
	if l.Leave(l.pending[0]) {
		t.Error("one who leaves was thrown out")
	}
	if thrown, wait := enter("10.0.0.5", "j"); thrown != "" || wait != 0 || l.Len() != l.Size {
		t.Errorf("into a free place: %q was thrown out, wait %v, %d are there", thrown, wait, l.Len())
	}
}

func TestPendingHandshakes_AHandshakeOutlastsSilence(t *testing.T) {
	l := PendingHandshakes[string]{Size: 2}
	now := port.Instant(time.Hour)
	first, silent := &PendingConn[string]{Handshaking: true}, &PendingConn[string]{}
	l.Enter(now, first)
	l.Enter(now, silent)
	if victim, _ := l.Enter(now.Add(silentGrace), &PendingConn[string]{Handshaking: true}); victim != silent {
		t.Errorf("%+v makes way, and not the silent one", victim)
	}
	if victim, wait := l.Enter(now.Add(3*silentGrace), &PendingConn[string]{}); victim != nil || wait == 0 {
		t.Errorf("a handshake is cut off early: %+v, wait %v", victim, wait)
	}
	if victim, _ := l.Enter(now.Add(handshakeGrace), &PendingConn[string]{}); victim != first {
		t.Errorf("%+v makes way, and not the handshake that does not end", victim)
	}
}
