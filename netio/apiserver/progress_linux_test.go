package apiserver

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	core "github.com/detcd/detcd/node/api/http2"
)

// The stream's whole window is buffered, so only the socket shows that the client reads.
func TestProgress_GrowsWhileTheKernelsBufferDrains(t *testing.T) {
	const window = 512 << 10
	response := strings.Repeat("v", 4*window)
	for _, w := range ways[:2] {
		for kind, fields := range map[string][]string{
			"gRPC": {":path", "/test.Script/Talk"}, "plain": {"content-type", "text/plain"},
		} {
			t.Run(w.name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				type stream struct {
					conn     *conn
					id       core.Stream
					progress func() int64
				}
				opened := make(chan stream, 1)
				_, d := listens(t, w, connConfig{}, &script{
					talk: func(s grpc.ServerStream) error {
						c := s.(*serverStream).call
						opened <- stream{s.(*serverStream).conn, c.Request().Stream, func() int64 {
							sent, _ := c.Progress()
							return sent
						}}
						return s.SendMsg(&text{Value: response})
					},
					plain: func(w http.ResponseWriter, r *http.Request) {
						h := r.Body.(*requestBody).exchange
						opened <- stream{h.conn, h.request.Stream, h.body.ResponseProgress}
						io.WriteString(w, response)
					},
				})
				p := d.byHand(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
				socket := p.Conn
				if secure, ok := socket.(interface{ NetConn() net.Conn }); ok {
					socket = secure.NetConn()
				}
				_ = socket.(*net.TCPConn).SetReadBuffer(64 << 10)
				p.WriteWindowUpdate(0, window)
				p.request(1, false, fields...)
				p.Flush()
				s, ctx := <-opened, apitest.TimeoutContext(t)
				apitest.Until(t, ctx, "the window is used up", func() bool {
					s.conn.Lock()
					defer s.conn.Unlock()
					return s.conn.front.Progress(s.id) == window
				})
				before := s.progress()
				time.Sleep(fillTime + 100*time.Millisecond) // earlier bytes do not count
				if _, err := io.CopyN(io.Discard, p.Conn, window/2); err != nil {
					t.Fatal(err)
				}
				apitest.Until(t, ctx, "the progress grows", func() bool {
					return s.progress() >= before+window/8
				})
			})
		}
	}
}
