package web

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gorilla/websocket"
)

const (
	// websocketHandshakeTimeout limits the write of the upgrade response.
	websocketHandshakeTimeout = 10 * time.Second
	// websocketCloseTimeout is how long a websocket may take to send its close frame, or its last
	// messages at shutdown.
	websocketCloseTimeout = 500 * time.Millisecond
)

// withWebsockets also serves the gateway's routes as websockets, with the conventions of
// grpc-websocket-proxy, which etcd uses. Each frame is one JSON message, and the method is always
// POST. Browsers cannot set headers here, so a token may be in the subprotocols "Bearer, TOKEN" or
// in a cookie named token.
//
// That proxy is not used, as it buffers frames of any size, does not forward a token from a header,
// and drops connections without a close frame.
func (s *Server) withWebsockets(next http.Handler) http.Handler {
	upgrader := websocket.Upgrader{
		HandshakeTimeout: websocketHandshakeTimeout,
		CheckOrigin:      func(*http.Request) bool { return true }, // see withCORS
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			next.ServeHTTP(w, r)
			return
		}
		// Close must wait for websockets itself, as http.Server does not track them.
		s.mu.Lock()
		if s.shutdownCtx.Err() != nil {
			s.mu.Unlock()
			http.Error(w, http.StatusText(http.StatusServiceUnavailable), http.StatusServiceUnavailable)
			return
		}
		s.sockets.Add(1)
		s.mu.Unlock()
		defer s.sockets.Done()
		header := http.Header{}
		if strings.HasPrefix(r.Header.Get("Sec-WebSocket-Protocol"), "Bearer") {
			header.Set("Sec-WebSocket-Protocol", "Bearer")
		}
		conn, err := upgrader.Upgrade(w, r, header)
		if err != nil {
			return // Upgrade has responded
		}
		defer conn.Close()
		s.serveSocket(conn, r, next)
	})
}

// serveSocket calls next with one request, whose body is the frames of conn.
func (s *Server) serveSocket(conn *websocket.Conn, r *http.Request, next http.Handler) {
	conn.SetReadLimit(jsonSizeFactor * int64(s.config.MessageBytes))
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.shutdownCtx, func() {
		time.AfterFunc(websocketCloseTimeout, func() { conn.NetConn().Close() })
	})()
	body, messages := io.Pipe()
	received := make(chan struct{})
	go func() {
		defer close(received)
		defer cancel()
		receiveFrames(conn, messages, streamingRoutes[r.URL.Path])
	}()
	next.ServeHTTP(&websocketWriter{conn: conn, header: http.Header{}}, socketRequest(r, body).WithContext(ctx))
	_ = conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Now().Add(websocketCloseTimeout))
	conn.Close()
	body.Close()
	<-received
}

// receiveFrames copies messages until the connection ends. Unless streaming is set, it ends the
// body after one message, so that the call starts.
func receiveFrames(conn *websocket.Conn, body *io.PipeWriter, streaming bool) {
	defer body.Close()
	for {
		_, message, err := conn.NextReader()
		if err != nil {
			return
		}
		// Writes fail once the handler is done or has its one message, but reading continues until
		// the client disconnects. Messages are copied in chunks, so that the handler can reserve
		// memory first.
		_, err = io.Copy(body, io.MultiReader(message, strings.NewReader("\n")))
		if err == nil && !streaming {
			body.Close()
		}
	}
}

// socketRequest converts an upgrade request to a gateway request.
func socketRequest(r *http.Request, body io.ReadCloser) *http.Request {
	req := r.Clone(r.Context())
	req.Method = http.MethodPost
	req.Body = body
	req.ContentLength = -1
	for name := range req.Header {
		if name == "Connection" || name == "Upgrade" || strings.HasPrefix(name, "Sec-Websocket-") {
			delete(req.Header, name)
		}
	}
	if _, token, ok := strings.Cut(strings.Join(r.Header.Values("Sec-WebSocket-Protocol"), ","), "Bearer,"); ok {
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	if c, err := r.Cookie("token"); err == nil {
		req.Header.Set("Authorization", "Bearer "+c.Value)
	}
	return req
}

// websocketWriter sends each write of a handler, which is one line, as a frame.
type websocketWriter struct {
	conn   *websocket.Conn
	header http.Header
}

// Header implements http.ResponseWriter. A frame has none.
func (w *websocketWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. It drops the status, as errors contain their code.
func (w *websocketWriter) WriteHeader(int) {}

// SetWriteDeadline is for http.ResponseController. Any goroutine may call it.
func (w *websocketWriter) SetWriteDeadline(deadline time.Time) error {
	return w.conn.NetConn().SetWriteDeadline(deadline)
}

// Flush implements http.Flusher. Frames are not buffered.
func (w *websocketWriter) Flush() {}

// Write implements http.ResponseWriter.
func (w *websocketWriter) Write(p []byte) (int, error) {
	message := bytes.TrimSuffix(p, []byte("\n"))
	if len(message) == 0 {
		return len(p), nil
	}
	return len(p), w.conn.WriteMessage(websocket.TextMessage, message)
}
