package transport

import (
	cryptotls "crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
)

// Whoever asks the members' port for a page gets an answer, with TLS and without, and the log has
// no line of it. Members are heard all the same.
func TestTransport_AnswersForPages(t *testing.T) {
	pages := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/here" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, r.Method)
	})
	a := tlstest.NewAuthority(t, "members")
	own := credentials(t, a, a.Issue("member", nil))
	script := a.Issue("script", nil)
	certificate, err := cryptotls.LoadX509KeyPair(script.CertFile, script.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, url := range []string{"http://127.0.0.1:0", "https://127.0.0.1:0"} {
		serve := own
		if strings.HasPrefix(url, "http:") {
			serve = nil
		}
		host := openOn(t, 1, url, serve, func(c *Config) { c.HTTPHandler, c.TLS, c.MaxPendingConns = pages, own, 2 })
		host.SetPeers([]port.Peer{{ID: 2, URLs: []string{nowhere}}})
		client := &http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true,
			TLSClientConfig: &cryptotls.Config{InsecureSkipVerify: true, Certificates: []cryptotls.Certificate{certificate}}}}
		for _, c := range []struct {
			method, path, body, want string
			code                     int
		}{
			{"GET", "/here", "", "GET", 200},
			{"POST", "/here", strings.Repeat("x", 9000), "POST", 200},
			{"HEAD", "/here", "", "", 200},
			{"OPTIONS", "/here", "", "OPTIONS", 200},
			{"GET", "/", "", "404 page not found\n", 404},
		} {
			r, err := http.NewRequest(c.method, host.url+c.path, strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			answer, err := client.Do(r)
			if err != nil {
				t.Errorf("%s %s: %v", c.method, host.url, err)
				continue
			}
			body, err := io.ReadAll(answer.Body)
			answer.Body.Close()
			if err != nil || answer.StatusCode != c.code || string(body) != c.want {
				t.Errorf("%s %s%s: %s, %q, error %v", c.method, host.url, c.path, answer.Status, body, err)
			}
		}
		member := openOn(t, 2, url, serve, func(c *Config) { c.TLS = own })
		member.SetPeers([]port.Peer{{ID: 1, URLs: []string{host.url}}})
		reach(t, member, host, 1, "hello")
		if n := host.log.count("rejected a peer connection") + host.log.count("rejected") + host.log.count("closed a peer connection"); n > 0 {
			t.Errorf("lines about those who asked: %q", host.log.all())
		}
	}
}

// A request that never ends holds its place for no longer than a handshake may take.
func TestTransport_ARequestThatNeverEndsIsGivenUp(t *testing.T) {
	host := open(t, 1, func(c *Config) {
		c.HTTPHandler, c.DialTimeout = http.NotFoundHandler(), 50*time.Millisecond
	})
	for _, request := range []string{"GET / HTTP/1.1\r\nHost: x\r\n", "GET / HTTP/1.1\r\nHost: " + strings.Repeat("x", 2*maxHTTPRequestBytes), "GET nonsense\r\n\r\n"} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(host.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		if answer, _ := io.ReadAll(conn); len(answer) > 0 {
			t.Errorf("%.20q is answered: %q", request, answer)
		}
		_ = conn.Close()
	}
}
