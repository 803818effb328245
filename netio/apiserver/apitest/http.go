package apitest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Connection is a raw HTTP/1.1 connection.
type Connection struct {
	net.Conn
	t testing.TB
	// R reads the responses.
	R *bufio.Reader
}

// Connect opens a Connection that is closed when the test ends.
func Connect(t testing.TB, address string) *Connection {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(suite.Timeout()))
	return &Connection{Conn: c, t: t, R: bufio.NewReader(c)}
}

// Post sends a request's header and body. With Transfer-Encoding, it omits Content-Length.
func (c *Connection) Post(path string, body string, header ...string) {
	c.t.Helper()
	fields := fmt.Sprintf("Content-Length: %d\r\n", len(body))
	for _, h := range header {
		if strings.HasPrefix(h, "Transfer-Encoding") {
			fields = ""
		}
		if h != "" {
			fields += h + "\r\n"
		}
	}
	c.Send("POST " + path + " HTTP/1.1\r\nHost: x\r\n" + fields + "\r\n" + body)
}

// Send sends text verbatim.
func (c *Connection) Send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

// Head reads the status line and header of a response.
func (c *Connection) Head() (status string, header map[string]string) {
	c.t.Helper()
	status, header = c.readLine(), map[string]string{}
	for {
		line := c.readLine()
		if line == "" {
			return strings.TrimPrefix(status, "HTTP/1.1 "), header
		}
		name, value, _ := strings.Cut(line, ": ")
		header[name] = value
	}
}

func (c *Connection) readLine() string {
	c.t.Helper()
	line, err := c.R.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimRight(line, "\r\n")
}

// Chunk reads one chunk of a response. The last one is empty.
func (c *Connection) Chunk() string {
	c.t.Helper()
	var n int
	if _, err := fmt.Sscanf(c.readLine(), "%x", &n); err != nil {
		c.t.Fatal(err)
	}
	b := make([]byte, n+2)
	if _, err := io.ReadFull(c.R, b); err != nil {
		c.t.Fatal(err)
	}
	return string(b[:n])
}

// PostAndRead posts body, and returns the response and its body.
func PostAndRead(t testing.TB, url, body string, header ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

// Socket opens a websocket, and also returns the response to the upgrade.
func Socket(t testing.TB, url string, header http.Header, protocols ...string) (*websocket.Conn, *http.Response, error) {
	t.Helper()
	dialer := websocket.Dialer{Subprotocols: protocols, HandshakeTimeout: suite.Timeout()}
	c, resp, err := dialer.Dial(url, header)
	if err == nil {
		t.Cleanup(func() { c.Close() })
		c.SetReadDeadline(time.Now().Add(suite.Timeout()))
	}
	return c, resp, err
}

// OpenSocket opens a websocket, until the test ends.
func OpenSocket(t testing.TB, url string) *websocket.Conn {
	t.Helper()
	c, _, err := Socket(t, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// SendText sends a text message.
func SendText(t testing.TB, c *websocket.Conn, text string) {
	t.Helper()
	if err := c.WriteMessage(websocket.TextMessage, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

// ReceiveText receives a text message.
func ReceiveText(t testing.TB, c *websocket.Conn) string {
	t.Helper()
	kind, b, err := c.ReadMessage()
	if err != nil || kind != websocket.TextMessage {
		t.Fatalf("message of kind %d, error %v", kind, err)
	}
	return string(b)
}

// Closes checks that the server closes the websocket normally.
func Closes(t testing.TB, c *websocket.Conn) {
	t.Helper()
	if _, b, err := c.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseNormalClosure) {
		t.Errorf("message %q, error %v; want a normal closure", b, err)
	}
}

// NoSocketIsServed waits until no goroutine serves a websocket or a gateway stream. They exit soon
// after their connections close.
func NoSocketIsServed(t testing.TB) {
	t.Helper()
	stacks := make([]byte, 1<<20)
	for start := time.Now(); ; time.Sleep(time.Millisecond) {
		all := string(stacks[:runtime.Stack(stacks, true)])
		if !strings.Contains(all, "web.receiveFrames") && !strings.Contains(all, "serveSocket") && !strings.Contains(all, "gw.request_") {
			return
		}
		if time.Since(start) > suite.Timeout() {
			t.Fatalf("leaked gateway goroutines:\n%s", all)
		}
	}
}
