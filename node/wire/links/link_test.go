package links

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
)

// trial is a link to member 2, in its first moment.
func trial(urls ...string) *Link {
	return New(Config{BackoffMin: 10 * time.Millisecond, BackoffMax: time.Second, Silence: 5 * time.Second, Rand: func(int64) int64 { return 0 }}, 1, 2, urls)
}

// dialled has the link dial what it wants to, and says how that ends: why, or with the connection
// c.
func dialled(t *testing.T, l *Link, now port.Instant, c Conn, why Failure) {
	t.Helper()
	url, wait, ok := l.Dial(now)
	switch {
	case !ok:
		t.Fatalf("at %d nothing is dialled; wait %v", now, wait)
	case why != 0:
		l.Failed(now, why)
	default:
		if old := l.PeerConnected(now, c, 2); old != 0 {
			t.Errorf("with a connection to %s, %d is closed", url, old)
		}
	}
}

func TestLink_SaysThatAProcessHasEnded(t *testing.T) {
	const second = port.Instant(time.Second)
	for _, c := range []struct {
		name string
		do   func(l *Link)
		want bool
	}{
		{"its connections end, and it refuses", func(l *Link) {
			dialled(t, l, 1, 1, 0)
			l.Accepted(1, 2)
			l.Closed(9*second, 1)
			l.Closed(9*second, 2)
			dialled(t, l, 10*second, 0, ConnRefused)
		}, true},
		{"it refuses before the end of its own connection is noticed", func(l *Link) {
			dialled(t, l, 1, 1, 0)
			l.Accepted(1, 2)
			l.Closed(9*second, 1)
			dialled(t, l, 9*second+second/10, 0, ConnRefused)
			l.Closed(9*second+second/5, 2)
		}, true},
		{"nobody has ever listened at its address, and its connection is lost", func(l *Link) {
			dialled(t, l, 1, 0, ConnRefused)
			l.Accepted(2, 2)
			dialled(t, l, second, 0, ConnRefused)
			l.Closed(9*second, 2)
			dialled(t, l, 12*second, 0, ConnRefused)
		}, false},
		{"it refuses, and a wrong address was taken back while it was dialled", func(l *Link) {
			dialled(t, l, 1, 1, 0)
			right := l.URLs()
			l.SetURLs(second, []string{"wrong"})
			l.Dial(second)
			l.SetURLs(second, right)
			l.Failed(second, ConnRefused)
			l.Closed(9*second, 1)
			dialled(t, l, 10*second, 0, ConnRefused)
		}, true},
		{"it refuses, and before that a wrong address was announced and taken back", func(l *Link) {
			dialled(t, l, 1, 1, 0)
			l.SetURLs(2, []string{"wrong"})
			dialled(t, l, 2, 0, ConnRefused)
			l.SetURLs(5*second, []string{"a"})
			l.Closed(9*second, 1)
			dialled(t, l, 10*second, 0, ConnRefused)
		}, true},
		{"its machine is silent", func(l *Link) {
			dialled(t, l, 1, 1, 0)
			l.Closed(9*second, 1)
			dialled(t, l, 10*second, 0, Unreachable)
		}, false},
		{"it was never there", func(l *Link) { dialled(t, l, 1, 0, ConnRefused) }, false},
	} {
		l := trial("a")
		c.do(l)
		if got := l.Gone(); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		if l.Gone() {
			t.Errorf("%s: it is said twice", c.name)
		}
	}
}

// What is borrowed is kept while a new address is tried, and given up when that turns out to be a
// line that is cut.
func TestLink_BorrowsUntilItKnowsBetter(t *testing.T) {
	l := trial("a")
	l.Accepted(1, 7)
	for _, c := range []struct {
		why  Failure
		want Conn
	}{{0, 0}, {Unreachable, 7}, {Rejected, 0}, {OtherMember, 7}, {Cut, 0}, {ConnRefused, 7}} {
		if c.why != 0 {
			now := l.nextDial
			dialled(t, l, now, 0, c.why)
		}
		if l.SendConn() != c.want {
			t.Errorf("after failure %d messages go over %d, want %d", c.why, l.SendConn(), c.want)
		}
	}
	l.SetURLs(l.nextDial, []string{"b"})
	if l.SendConn() != 7 {
		t.Error("a new address alone ends what is borrowed")
	}
	dialled(t, l, l.nextDial, 0, Cut)
	if l.SendConn() != 0 {
		t.Error("messages go round a line that is cut")
	}
}
