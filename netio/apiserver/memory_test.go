//go:build !race

package apiserver

import (
	"context"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The race detector needs memory of its own. So these tests are not built with it.

// huge is an answer that is encoded already, as one from a cache may be.
type huge struct{ mem.Buffer }

type hugeCodec struct{ encoding.CodecV2 }

func (c hugeCodec) Marshal(m any) (mem.BufferSlice, error) {
	if h, ok := m.(huge); ok {
		return mem.BufferSlice{h}, nil
	}
	return c.CodecV2.Marshal(m)
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Whatever many clients ask for, the server holds a bounded part of it for each, and copies no more.
func TestSlowClients_CostLittleMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const size, clients, each = 64 << 20, 20, 5
	shared := huge{mem.SliceBuffer(make([]byte, size))}
	hand := func(context.Context, string) (any, error) { return shared, nil }
	_, d := listens(t, ways[0], connConfig{Codec: hugeCodec{encoding.GetCodecV2("proto")}}, &script{
		ask:   hand,
		talk:  func(s grpc.ServerStream) error { return s.SendMsg(shared) },
		plain: func(w http.ResponseWriter, r *http.Request) { w.Write(shared.ReadOnlyData()) },
	})
	before := heap()
	var all []*byHand
	for range clients {
		p := d.byHand(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
		p.WriteWindowUpdate(0, 1<<30)
		for id := range uint32(each) {
			id = 2*id + 1
			switch id {
			case 3:
				p.request(id, true, "content-type", "text/plain", ":method", "GET")
			case 5:
				p.request(id, true, ":path", "/test.Script/Talk")
			default:
				p.request(id, false)
				p.WriteData(id, true, framed(""))
			}
		}
		all = append(all, p)
	}
	for _, p := range all {
		if _, err := p.ReadFrame(); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(100 * time.Millisecond) // for as much as there is to go wrong
	used := int(heap()-before) / clients >> 10
	t.Logf("%d KiB for each client that does not read", used)
	if used > 1<<10 {
		t.Error("that is too much")
	}
	// One of them reads at last: nothing is missing.
	got := make(map[uint32]int)
	for open := each; open > 0; {
		f, err := all[0].ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if data, ok := f.(*http2.DataFrame); ok {
			got[data.StreamID] += len(data.Data())
		}
		if h := f.Header(); h.StreamID != 0 && h.Flags.Has(http2.FlagDataEndStream) {
			open--
		}
	}
	for id, n := range got {
		if want := size + 5; n != want && (id != 3 || n != size) {
			t.Errorf("%d bytes came on stream %d", n, id)
		}
	}
}

// Connections that are busy with large answers keep no large buffers between them.
func TestBusyConnections_ShareLargeBuffers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const connections = 100
	_, d := listens(t, ways[0], connConfig{}, &script{
		ask: func(context.Context, string) (any, error) { return &text{Value: large}, nil },
	})
	before := heap()
	var all []*byHand
	for range connections {
		p := d.byHand(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
		p.WriteWindowUpdate(0, 1<<30)
		p.request(1, false)
		p.WriteData(1, true, framed(""))
		if got := p.ended(1); !strings.Contains(got, "grpc-status=0") {
			t.Fatal(got)
		}
		all = append(all, p)
	}
	runtime.GC() // with the next one, pools are empty
	if used := (int(heap()) - int(before)) / connections >> 10; used > 64 {
		t.Errorf("%d KiB for each connection, its client included", used)
	}
	runtime.KeepAlive(all)
}

// Ten thousand clients that say nothing are usual where each node of a cluster watches something.
func TestIdleConnections_CostLittleMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, w := range ways[:2] {
		t.Run(w.name, func(t *testing.T) {
			const connections = 1000
			server, d := listens(t, w, connConfig{}, &script{ask: repeat})
			var before, after runtime.MemStats
			measure := func(m *runtime.MemStats) {
				runtime.GC()
				runtime.GC() // stacks shrink, and pools are empty
				runtime.ReadMemStats(m)
			}
			clients := make([]*byHand, connections)
			measure(&before)
			for i := range clients {
				p := d.byHand(t)
				p.request(1, false)
				p.WriteData(1, true, framed(large[:2000]))
				if got := p.ended(1); !strings.Contains(got, "grpc-status=0") {
					t.Fatal(got)
				}
				p.WritePing(false, [8]byte{}) // one more small frame, as clients have them
				clients[i] = p
			}
			time.Sleep(idleTimeout + time.Second)
			measure(&after)
			server.mu.Lock()
			for c := range server.conns {
				c.mu.Lock()
				if c.nextOutput != nil {
					t.Error("an idle connection keeps a buffer")
				}
				c.mu.Unlock()
			}
			server.mu.Unlock()
			for _, p := range clients {
				p.Conn.Close()
			}
			server.Close()
			var rest runtime.MemStats
			measure(&rest)
			// What is left are the clients, though closed.
			used := func(a, b *runtime.MemStats) int {
				return int(int64(a.HeapAlloc+a.StackInuse)-int64(b.HeapAlloc+b.StackInuse)) / connections
			}
			t.Logf("%d bytes a connection; both sides: %d, heap %d", used(&after, &rest), used(&after, &before),
				int(after.HeapAlloc-before.HeapAlloc)/connections)
			most := 12 << 10
			if w.name == "tls" {
				most = 20 << 10 // crypto/tls has the rest
			}
			if n := used(&after, &rest); n > most {
				t.Errorf("%d bytes for an idle connection", n)
			}
			runtime.KeepAlive(clients)
		})
	}
}
