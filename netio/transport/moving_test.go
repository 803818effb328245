package transport

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/node/port"
)

// nowhere is a peer URL at which nobody listens.
const nowhere = "http://127.0.0.1:1"

// Peer URLs are announced before anybody listens there, and some have a typing error. That cuts
// nobody off, and what was announced can be taken back.
func TestTransport_AnAddressWhereNobodyListensCutsNobodyOff(t *testing.T) {
	a, b := open(t, 1, nil), open(t, 2, nil)
	introduceAll(a, b)
	reach(t, a, b, 2, "before")
	reach(t, b, a, 1, "before")
	eventually(t, "an active peer", func() bool { s, _ := a.Peer(2); return s.Active() })
	before, _ := a.Peer(2)
	stands := func(when string) {
		t.Helper()
		seen, _ := a.Peer(2)
		eventually(t, "attempts to dial "+when, func() bool { s, _ := a.Peer(2); return s.DialFailures >= seen.DialFailures+5 })
		for i := range 20 {
			a.Send(2, port.Normal, fmt.Append(nil, when, i))
		}
		b.inbox.wait(t, "each message "+when, func(all []arrival) bool {
			return string(all[len(all)-1].payload) == fmt.Sprint(when, 19)
		})
	}
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{nowhere}}})
	b.SetPeers([]port.Peer{{ID: 1, URLs: []string{nowhere}}})
	stands("at the first address")
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{"http://127.0.0.1:2"}}})
	stands("at the second address")
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{b.url}}})
	if after, _ := a.Peer(2); after.ConnectedSince != before.ConnectedSince || a.log.count("lost the connection") > 0 {
		t.Errorf("connected since %v and %v: %q", before.ConnectedSince, after.ConnectedSince, a.log.all())
	}
}

// At the new address another member answers, or one of another cluster. Messages go on to the one
// that they are for.
func TestTransport_AnAddressOfSomebodyElseCutsNobodyOff(t *testing.T) {
	a, b, other := open(t, 1, nil), open(t, 2, nil), open(t, 3, nil)
	foreign := open(t, 2, func(c *Config) { c.Cluster++ })
	introduceAll(a, b, other)
	foreign.SetPeers([]port.Peer{{ID: 1, URLs: []string{nowhere}}})
	reach(t, a, b, 2, "before")
	for _, s := range []*station{other, foreign} {
		a.SetPeers([]port.Peer{{ID: 2, URLs: []string{s.url}}})
		seen, _ := a.Peer(2)
		eventually(t, "attempts to dial", func() bool { s, _ := a.Peer(2); return s.DialFailures >= seen.DialFailures+5 })
		a.Send(2, port.Normal, []byte(s.url))
		b.inbox.wait(t, "a message", func(all []arrival) bool { return string(all[len(all)-1].payload) == s.url })
		if n := len(s.inbox.all()); n > 0 {
			t.Errorf("%d messages came to somebody else", n)
		}
	}
}

// The new address leads to the same process, as where a member gets a second one. Nothing is lost
// in the change.
func TestTransport_ANewAddressOfTheSameMember(t *testing.T) {
	a, b := open(t, 1, nil), open(t, 2, nil)
	introduceAll(a, b)
	reach(t, a, b, 2, "before")
	line, url := newProxy(t, b)
	var used atomic.Bool
	line.Set(processtest.Fault{Tap: func([]byte, bool) { used.Store(true) }})
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{url}}})
	eventually(t, "the new way in use", func() bool {
		a.Send(2, port.Urgent, []byte("on"))
		return used.Load() && a.log.count(url) > 0
	})
	reach(t, a, b, 2, "after")
	reach(t, b, a, 1, "back")
	if a.log.count("lost the connection") > 0 {
		t.Errorf("the log says that a connection was lost: %q", a.log.all())
	}
}
