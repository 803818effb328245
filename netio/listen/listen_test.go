package listen

import (
	"bufio"
	cryptotls "crypto/tls"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// sorted runs a splitter whose queues answer each connection with their name and what they read of its first line.
func sorted(t *testing.T, config *tls.Credentials, plain bool) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewSplitter(l, config, plain, nil)
	done := make(chan error, 1)
	go func() { done <- s.Serve() }()
	answer := func(q *Queue, name string) {
		for {
			c, err := q.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				line, _ := bufio.NewReader(c).ReadString('\n')
				io.WriteString(c, name+" "+line)
			}()
		}
	}
	go answer(s.HTTP1, "one")
	go answer(s.HTTP2, "two")
	t.Cleanup(func() {
		s.Close()
		<-done
	})
	return l.Addr().String()
}

func exchange(t *testing.T, c net.Conn, pieces ...string) string {
	t.Helper()
	defer c.Close()
	for _, p := range pieces {
		if _, err := io.WriteString(c, p); err != nil {
			t.Fatal(err)
		}
	}
	answer, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSplitter_PlainConnectionsByTheirFirstBytes(t *testing.T) {
	address := sorted(t, nil, true)
	silent := dial(t, address)
	defer silent.Close()
	for _, c := range []struct {
		pieces []string
		want   string
	}{
		{[]string{string(preface)}, "two PRI * HTTP/2.0\r\n"},
		{[]string{"P", "R", "I * HTTP/2.0\r\n", "\r\nSM\r\n\r\n"}, "two PRI * HTTP/2.0\r\n"},
		{[]string{"GET / HTTP/1.1\r\n"}, "one GET / HTTP/1.1\r\n"},
		{[]string{"P", "UT / HTTP/1.1\r\n"}, "one PUT / HTTP/1.1\r\n"},
		{[]string{"PRI * HTTP/1.1\r\n"}, "one PRI * HTTP/1.1\r\n"},
		{[]string{"\n"}, "one \n"},
		{[]string{"GET /" + strings.Repeat("a", 2000), "\n"}, "one GET /" + strings.Repeat("a", 2000) + "\n"},
		{[]string{"EHLO example.com\r\n"}, ""}, // neither: closed without a word
	} {
		if got := exchange(t, dial(t, address), c.pieces...); got != c.want {
			t.Errorf("%q: %q, want %q", c.pieces, got, c.want)
		}
	}
}

func TestSplitter_SecureConnectionsByALPN(t *testing.T) {
	config := credentials(t)
	address := sorted(t, config, false)
	for _, c := range []struct {
		protocols []string
		send      string
		want      string
	}{
		{[]string{"h2"}, string(preface), "two PRI * HTTP/2.0\r\n"},
		{[]string{"http/1.1"}, "x\n", "one x\n"},
		{[]string{"http/1.1", "h2"}, string(preface), "two PRI * HTTP/2.0\r\n"},
		{nil, "GET / HTTP/1.1\r\n", "one GET / HTTP/1.1\r\n"},
		{nil, string(preface), "two PRI * HTTP/2.0\r\n"},
	} {
		conn := cryptotls.Client(dial(t, address), &cryptotls.Config{InsecureSkipVerify: true, NextProtos: c.protocols})
		if got := exchange(t, conn, c.send); got != c.want {
			t.Errorf("ALPN %q: %q, want %q", c.protocols, got, c.want)
		}
	}
	c := dial(t, address)
	io.WriteString(c, "GET / HTTP/1.1\r\n\r\n")
	if answer, _ := io.ReadAll(c); len(answer) > 0 && answer[0] == 'o' {
		t.Errorf("plain text was served on a secure port: %q", answer)
	}
}

func TestSplitter_BothKindsOnOnePort(t *testing.T) {
	address := sorted(t, credentials(t), true)
	if got := exchange(t, dial(t, address), "GET / HTTP/1.1\r\n"); got != "one GET / HTTP/1.1\r\n" {
		t.Errorf("plain: %q", got)
	}
	conn := cryptotls.Client(dial(t, address), &cryptotls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
	if got := exchange(t, conn, "x\n"); got != "one x\n" {
		t.Errorf("secure: %q", got)
	}
}

func TestSplitter_CloseDropsSilentConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewSplitter(l, nil, true, nil)
	served := make(chan error, 1)
	go func() { served <- s.Serve() }()
	c := dial(t, l.Addr().String())
	io.WriteString(c, "PRI *")
	// Once another connection was sorted, the first one has been accepted.
	go io.WriteString(dial(t, l.Addr().String()), "GET / HTTP/1.1\r\n")
	if _, err := s.HTTP1.Accept(); err != nil {
		t.Fatal(err)
	}
	s.Close()
	if err := <-served; err != net.ErrClosed {
		t.Errorf("Serve returned %v", err)
	}
	c.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.Read(make([]byte, 1)); err == nil || isTimeout(err) {
		t.Errorf("the silent connection is still open: %v", err)
	}
	if _, err := s.HTTP2.Accept(); err != net.ErrClosed {
		t.Errorf("Accept after Close: %v", err)
	}
}

// Whoever begins a handshake or a request and does not go on holds nothing for long.
// A connection that was handed on belongs to its server, which says when it ends. The goroutine that has sorted it waits for the server here, and there is one processor
// alone, so that goroutine goes on after Close has begun.
func TestSplitter_CloseLeavesSortedConnections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 20 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := NewSplitter(l, nil, true, nil)
		done := make(chan error, 1)
		go func() { done <- s.Serve() }()
		client := dial(t, l.Addr().String())
		if _, err := io.WriteString(client, "GET / HTTP/1.1\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
		c, err := s.HTTP1.Accept()
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		<-done
		time.Sleep(time.Millisecond) // whatever Close has begun goes first
		if _, err := io.WriteString(c, "the last word"); err != nil {
			t.Fatalf("Close has closed a connection that was handed on: %v", err)
		}
		c.Close()
		client.Close()
	}
}

func TestSplitter_UnfinishedBeginningsEnd(t *testing.T) {
	was := handshakeTimeout
	t.Cleanup(func() { handshakeTimeout = was }) // after the splitter has ended
	handshakeTimeout = 50 * time.Millisecond
	address := sorted(t, credentials(t), true)
	for name, begin := range map[string]string{"nothing": "", "a handshake": "\x16\x03\x01\x02\x00\x01", "a preface": "PRI * HT"} {
		c := dial(t, address)
		defer c.Close()
		io.WriteString(c, begin)
		c.SetReadDeadline(time.Now().Add(suite.Timeout()))
		if _, err := io.ReadAll(c); isTimeout(err) {
			t.Errorf("after %s the connection is still open", name)
		}
	}
}

func isTimeout(err error) bool {
	ne, ok := err.(net.Error)
	return ok && ne.Timeout()
}

func TestOpen_UnixSocketReplacesWhatWasLeftBehind(t *testing.T) {
	u := url.URL{Scheme: "unix", Path: filepath.Join(processtest.SocketDir(t), "s")}
	for range 2 {
		l, err := Open(u, Options{})
		if err != nil {
			t.Fatal(err)
		}
		l.(*net.UnixListener).SetUnlinkOnClose(false)
		l.Close()
	}
}

func TestSocketPath(t *testing.T) {
	for text, want := range map[string]string{
		"unix:///tmp/a.sock":   "/tmp/a.sock",
		"unix:/tmp/a.sock":     "/tmp/a.sock",
		"unixs:a.sock":         "a.sock",
		"unix://localhost:123": "localhost:123",
	} {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := SocketPath(*u); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// credentials are those of a server that takes all clients.
func credentials(t *testing.T) *tls.Credentials {
	t.Helper()
	pair := tlstest.NewAuthority(t, "a").Issue("server", nil)
	s, err := tls.Open(config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile}, logging.NewPort(zap.NewNop()))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
