package transport

import (
	"context"
	"crypto/x509"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
)

// bothWays waits until messages go both ways between a and b, which a can't dial.
func bothWays(t *testing.T, a, b *station) {
	t.Helper()
	reach(t, b, a, 1, "from b")
	reach(t, a, b, 2, "from a")
	large := pattern(3*frame.FragmentBytes+5, 1)
	a.Send(2, port.Bulk, slices.Clone(large))
	b.inbox.wait(t, "a large message", func(all []arrival) bool {
		return slices.ContainsFunc(all, func(a arrival) bool { return slices.Equal(a.payload, large) })
	})
	eventually(t, "both to see each other", func() bool {
		s, _ := a.Peer(2)
		return s.Active() && s.UsesInbound && s.RTT > 0 && a.ConnectedFor(2) > 0 && b.ConnectedFor(1) > 0
	})
	if s, _ := b.Peer(1); s.UsesInbound {
		t.Error("the one who can dial is said to borrow")
	}
}

// Where a member can't dial another one, its messages go over the connection that the other one has
// dialled.
func TestTransport_BorrowsThePeersConnection(t *testing.T) {
	const unknown = "http://member.invalid:1"
	for _, c := range []struct {
		name string
		urls []string
		why  string
	}{
		{"nobody listens", []string{nowhere}, "connection refused"},
		{"two wrong addresses", []string{nowhere, "http://127.0.0.1:2"}, "connection refused"},
		{"no address", nil, "no peer URL is known"},
		{"a name that nobody knows", []string{unknown}, "no such host"},
		{"a scheme without a certificate", []string{"https://127.0.0.1:1"}, "requires TLS"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, b := open(t, 1, nil), open(t, 2, nil)
			dial := a.dial
			a.dial = func(ctx context.Context, url string) (net.Conn, error) {
				if url == unknown { // no resolver is asked
					return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: "member.invalid", IsNotFound: true}}
				}
				return dial(ctx, url)
			}
			a.SetPeers([]port.Peer{{ID: 2, URLs: c.urls}})
			b.SetPeers([]port.Peer{{ID: 1, URLs: []string{a.url}}})
			bothWays(t, a, b)
			if a.log.count("sending messages over its inbound connection") != 1 || a.log.count(c.why) == 0 {
				t.Errorf("the log does not say how: %q", a.log.all())
			}
			before, _ := a.Peer(2)
			a.SetPeers([]port.Peer{{ID: 2, URLs: []string{b.url}}})
			eventually(t, "a connection of its own", func() bool { s, _ := a.Peer(2); return !s.UsesInbound })
			reach(t, a, b, 2, "over its own")
			reach(t, b, a, 1, "back")
			if after, _ := a.Peer(2); after.ConnectedSince != before.ConnectedSince {
				t.Errorf("connected since %v, and before since %v", after.ConnectedSince, before.ConnectedSince)
			}
		})
	}
}

// Another member answers at the address, or the certificate there is of no use.
func TestTransport_BorrowsWhereAnAddressIsNoGood(t *testing.T) {
	t.Run("another member", func(t *testing.T) {
		a, b, other := open(t, 1, nil), open(t, 2, nil), open(t, 3, nil)
		other.SetPeers([]port.Peer{{ID: 1, URLs: []string{a.url}}})
		a.SetPeers([]port.Peer{{ID: 2, URLs: []string{other.url}}})
		b.SetPeers([]port.Peer{{ID: 1, URLs: []string{a.url}}})
		bothWays(t, a, b)
		if n := len(other.inbox.all()); n > 0 {
			t.Errorf("%d messages came to somebody else", n)
		}
	})
	t.Run("certificate", func(t *testing.T) {
		authority := tlstest.NewAuthority(t, "members")
		good := credentials(t, authority, authority.Issue("good", nil))
		old := credentials(t, authority, authority.Issue("old", func(c *x509.Certificate) { tlstest.Expired(c) }))
		dial := func(c *tls.Credentials) func(*Config) { return func(config *Config) { config.TLS = c } }
		a, b := openOn(t, 1, "https://127.0.0.1:0", good, dial(good)), openOn(t, 2, "https://127.0.0.1:0", old, dial(good))
		introduceAll(a, b)
		bothWays(t, a, b)
	})
}

// A line that takes connections and swallows what comes is a cut. Nothing goes round it, also where
// it was a wrong address before.
func TestTransport_BorrowsNothingWhereALineIsCut(t *testing.T) {
	quick := func(c *Config) { c.IdleTimeout, c.DialTimeout = 300*time.Millisecond, 100*time.Millisecond }
	a, b := open(t, 1, quick), open(t, 2, quick)
	line, url := newProxy(t, b)
	line.Set(blackhole)
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{nowhere}}})
	b.SetPeers([]port.Peer{{ID: 1, URLs: []string{a.url}}})
	bothWays(t, a, b)
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{url}}})
	eventually(t, "the cut", func() bool { s, _ := a.Peer(2); return s.ConnectedSince.IsZero() })
	for range 3 {
		seen, _ := a.Peer(2)
		a.Send(2, port.Urgent, []byte("round the cut"))
		eventually(t, "an attempt to dial", func() bool { s, _ := a.Peer(2); return s.DialFailures > seen.DialFailures })
	}
	reach(t, b, a, 1, "b is heard all the same")
	if slices.ContainsFunc(b.inbox.all(), func(a arrival) bool { return string(a.payload) == "round the cut" }) {
		t.Error("a message went round the cut")
	}
	line.Set(processtest.Fault{})
	reach(t, a, b, 2, "after")
}
