package transport

import (
	"context"
	cryptotls "crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
)

// Silence holds a place for as long as nobody else wants it, and no longer. (The time that
// handshakes may take is an hour here.) There are few places: handshakes of hundreds at once would
// take all that a small machine has, and the member would wait for that.
func TestTransport_SilentConnectionsKeepNobodyOut(t *testing.T) {
	const places, silentOnes = 12, 40
	a := tlstest.NewAuthority(t, "a")
	secure := credentials(t, a, a.Issue("member", nil))
	for _, c := range []struct {
		name, url string
		tls       *tls.Credentials
		// completesTLS: they make their TLS handshake and are silent then.
		completesTLS bool
	}{
		{"plain", "http://127.0.0.1:0", nil, false},
		{"without a handshake", "https://127.0.0.1:0", secure, false},
		{"after a handshake", "https://127.0.0.1:0", secure, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			host := openOn(t, 1, c.url, c.tls, func(config *Config) {
				config.TLS, config.DialTimeout, config.MaxPendingConns = c.tls, time.Hour, places
			})
			host.SetPeers([]port.Peer{{ID: 2, URLs: []string{"http://127.0.0.1:1"}}})
			address := host.url[strings.Index(host.url, "127"):]
			flood, end := context.WithCancel(t.Context())
			defer end()
			silent := make(chan net.Conn)
			for range silentOnes {
				go func() {
					for flood.Err() == nil {
						conn, err := net.Dial("tcp", address)
						if err != nil {
							continue
						}
						if c.completesTLS {
							secured, err := c.tls.Client(flood, conn, "127.0.0.1")
							if err != nil {
								conn.Close()
								continue
							}
							conn = secured
						}
						select {
						case silent <- conn:
						case <-flood.Done():
						}
						stop := context.AfterFunc(flood, func() { conn.Close() })
						conn.Read(make([]byte, 1)) // until the host has enough of it
						stop()
						conn.Close()
					}
				}()
			}
			for range silentOnes {
				<-silent
			}
			go func() {
				for {
					select {
					case <-silent:
					case <-flood.Done():
						return
					}
				}
			}()
			member := openOn(t, 2, c.url, c.tls, func(config *Config) { config.TLS = c.tls })
			member.SetPeers([]port.Peer{{ID: 1, URLs: []string{host.url}}})
			reach(t, member, host, 1, "hello")
			if n := host.log.count("its handshake was too slow"); n == 0 || n > 20 {
				t.Errorf("%d lines name those who were silent", n)
			}
			if n := host.log.count("127.0.0.1:"); n == 0 {
				t.Error("no line has an address")
			}
			host.peerHandshakes.mu.Lock()
			defer host.peerHandshakes.mu.Unlock()
			if n := host.peerHandshakes.pending.Len(); n > places {
				t.Errorf("%d guests", n)
			}
		})
	}
}

// A TLS handshake that fails is logged in the words that people look for, once in a while.
func TestTransport_LogsHandshakesThatFail(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	host := openOn(t, 1, "https://127.0.0.1:0", credentials(t, a, a.Issue("member", nil)), nil)
	address := strings.TrimPrefix(host.url, "https://")
	for range 20 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		secure := cryptotls.Client(conn, &cryptotls.Config{ServerName: "localhost", InsecureSkipVerify: true})
		if err := secure.Handshake(); err == nil {
			secure.Read(make([]byte, 1)) // with TLS 1.3 the refusal comes late
		}
		conn.Close()
	}
	eventually(t, "a line", func() bool {
		return host.log.count("rejected connection on peer endpoint") > 0
	})
	if n := host.log.count("rejected connection on peer endpoint"); n > 2 {
		t.Errorf("%d lines about the same", n)
	}
	for _, word := range []string{"127.0.0.1:", "server-namelocalhost", "tls: client didn't provide a certificate"} {
		if host.log.count(word) == 0 {
			t.Errorf("no line says %q: %q", word, host.log.all())
		}
	}
}
