package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Clients are always connected to one of several servers, each of which is shut down in turn.
func TestShutdown_LosesNoCall(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			s := &script{
				ask:   repeat,
				talk:  func(s grpc.ServerStream) error { return echo(&account{}, s) },
				plain: func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) },
			}
			server, d := listens(t, w, connConfig{}, s)
			var now atomic.Pointer[dialer]
			now.Store(&d)
			moving := dialer{secure: d.secure, dial: func(ctx context.Context) (net.Conn, error) { return now.Load().dial(ctx) }}
			if w.name == "tls" {
				moving.secure = nil // each server has its own authority, so the dialer makes the handshake
				moving.dial = func(ctx context.Context) (net.Conn, error) { return now.Load().secured(ctx) }
			}
			client := clientOf(t)
			client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return moving.dial(ctx) }

			ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
			defer cancel()
			var calls []*atomic.Int64 // of each worker
			var all sync.WaitGroup
			work := func(call func(i int) error) {
				made := new(atomic.Int64)
				calls = append(calls, made)
				all.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						if err := call(i); err != nil {
							t.Errorf("call %d: %v", i, err)
							cancel()
							return
						}
						made.Add(1)
					}
				})
			}
			// more waits until each worker has begun another call: then it is connected to the latest server.
			more := func() {
				var before []int64
				for _, made := range calls {
					before = append(before, made.Load())
				}
				for i, made := range calls {
					for made.Load() < before[i]+2 && ctx.Err() == nil {
						time.Sleep(time.Millisecond)
					}
				}
			}
			for range 2 {
				c := moving.connect(t)
				for range 2 {
					work(func(i int) error {
						want := fmt.Sprint(i, large[:i%20*1000])
						got, err := ask(t.Context(), c, want)
						if err == nil && got != want {
							err = errors.New("another answer")
						}
						return err
					})
				}
				work(func(int) error {
					s, err := c.NewStream(t.Context(), talk, "/test.Script/Talk")
					for range 3 {
						if err == nil {
							err = s.SendMsg(&text{Value: "x"})
						}
						if err == nil {
							err = s.RecvMsg(&text{})
						}
					}
					if err == nil {
						s.CloseSend()
						if err = s.RecvMsg(&text{}); err == io.EOF {
							return nil
						}
					}
					return err
				})
			}
			work(func(i int) error {
				r, _ := http.NewRequest("GET", "http://x", nil)
				resp, err := client.Do(r)
				if err == nil {
					resp.Body.Close()
				}
				return err
			})
			for range 4 {
				more()
				next, d := listens(t, w, connConfig{}, s)
				now.Store(&d)
				ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
				if err := server.Shutdown(ctx); err != nil {
					t.Error(err)
				}
				cancel()
				server = next
			}
			more()
			cancel()
			all.Wait()
		})
	}
}

func TestClose_EndsHandlersThatWait(t *testing.T) {
	for _, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			working := make(chan struct{})
			block := func(ctx context.Context) error {
				working <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}
			server, d := listens(t, w, connConfig{}, &script{
				ask:   func(ctx context.Context, _ string) (any, error) { return nil, block(ctx) },
				talk:  func(s grpc.ServerStream) error { return block(s.Context()) },
				plain: func(w http.ResponseWriter, r *http.Request) { block(r.Context()) },
			})
			p := d.byHand(t)
			p.request(1, false)
			p.WriteData(1, true, framed(""))
			p.request(3, true, ":path", "/test.Script/Talk")
			p.request(5, true, ":method", "GET", "content-type", "text/plain")
			for range 3 {
				<-working
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			if err := server.Shutdown(ctx); err != context.DeadlineExceeded {
				t.Errorf("with handlers that wait: %v", err)
			}
			ended := make(chan struct{})
			go func() {
				server.Close()
				close(ended)
			}()
			select {
			case <-ended:
			case <-time.After(suite.Timeout()):
				t.Fatal("Close waits for ever")
			}
		})
	}
}
