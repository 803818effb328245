package http2

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"
)

// callBytes is the size of a call's message in benchmarks, in both directions.
const callBytes = 300

// callWire returns the frames of a unary call as the gRPC library's client writes them: the first
// on a connection, and all later ones, which refer to it.
func callWire(t testing.TB) (first, later []byte) {
	p := strangePeer(t, Config{})
	for _, wire := range []*[]byte{&first, &later} {
		p.Begin(1, false, "/etcdserverpb.KV/Range", ":authority", "127.0.0.1:2379",
			"user-agent", "grpc-go/1.85.0", "hasleader", "true", "grpc-timeout", "4999m")
		p.WriteData(1, true, make([]byte, callBytes))
		*wire = p.Sent()
	}
	return first, later
}

// setStream gives all frames of a call another stream.
func setStream(wire []byte, id uint32) {
	for len(wire) > 0 {
		binary.BigEndian.PutUint32(wire[5:], id)
		wire = wire[frameHeaderLen+readHeader(wire).length:]
	}
}

var (
	grpcHead = AppendField(AppendField(nil, ":status", "200"), "content-type", "application/grpc")
	grpcTail = AppendField(nil, "grpc-status", "0")
)

// unaryCalls returns a function that sends so many calls in one read, and answers them all.
func unaryCalls(t testing.TB, together int) func() {
	p := newPeer(t, Config{})
	first, later := callWire(t)
	p.c.Receive(1, first, &p.in)
	p.c.Reset(p.in.Events[0].Stream, Cancel)
	wire := bytes.Repeat(later, together)
	id := uint32(3)
	var in Batch
	var out []byte
	message := make([]byte, callBytes)
	prefix := make([]byte, 5)
	return func() {
		for i := range together {
			setStream(wire[i*len(later):(i+1)*len(later)], id)
			id += 2
		}
		p.c.Receive(1, wire, &in)
		answered := 0
		for i := range in.Events {
			e := &in.Events[i]
			if e.Kind != Body {
				continue
			}
			p.c.Consumed(e.Stream, len(e.Data))
			p.c.Headers(e.Stream, grpcHead, false)
			p.c.Data(e.Stream, false, prefix, message)
			p.c.Headers(e.Stream, grpcTail, true)
			answered++
		}
		if answered != together {
			t.Fatalf("%d of %d calls came: %v", answered, together, p.c.Err())
		}
		out = p.c.Output(out)
		p.c.out.window = defaultWindow // in place of the client's updates
	}
}

func BenchmarkUnaryCall(b *testing.B) {
	for _, together := range []int{1, 32} {
		b.Run(fmt.Sprintf("together=%d", together), func(b *testing.B) {
			call := unaryCalls(b, together)
			b.ReportAllocs()
			for i := 0; i < b.N; i += together {
				call()
			}
		})
	}
}

// A connection that works allocates nothing.
func TestUnaryCall_AllocatesNothing(t *testing.T) {
	call := unaryCalls(t, 8)
	call()
	call()
	if n := testing.AllocsPerRun(100, call); n > 0 {
		t.Errorf("%v allocations for 8 calls", n)
	}
}
