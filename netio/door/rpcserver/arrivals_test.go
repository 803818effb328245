package rpcserver

import (
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"github.com/detcd/detcd/node/rpc"
)

// A client sends its messages side by side, so none is whole until nearly all are.
func TestArrivals_CountBeforeTheyAreWhole(t *testing.T) {
	const size, fit = 1 << 20, askedLeast >> 20
	_, d := listens(t, ways[0], Config{MemoryLimit: func() int64 { return 1 }}, &script{ask: repeat})
	p, prefix, id := d.byHand(t), rpc.Prefix(size, false), uint32(1)
	begin := func() {
		id += 2
		p.request(id, false)
		p.WriteData(id, false, prefix[:])
		for range size/4>>14 + 1 { // so much has it get all its memory
			p.WriteData(id, false, make([]byte, 1<<14))
		}
	}
	for range fit + 1 {
		begin()
	}
	if got := p.ended(id); !strings.Contains(got, "too many requests in flight") {
		t.Fatal(got)
	}
	p.WriteRSTStream(3, http2.ErrCodeCancel) // which makes room
	p.request(id+2, false)
	p.WriteData(id+2, false, framed("in pieces")[:7])
	p.WriteData(id+2, true, framed("in pieces")[7:])
	if got := p.ended(id + 2); !strings.Contains(got, "grpc-status=0") {
		t.Error(got)
	}
}

// As in etcd, a unary call needs no half-close, and whatever follows its message is ignored.
func TestUnary_BeginsWithItsFirstMessage(t *testing.T) {
	_, d := listens(t, ways[0], Config{}, &script{ask: repeat})
	p := d.byHand(t)
	message := framed("in pieces")
	for i, frames := range [][][]byte{
		{message},
		{message[:7], message[7:]},
		{append(framed("first"), message...)},
		{message, message},
		{message},
	} {
		id := uint32(2*i + 1)
		p.request(id, false)
		for _, frame := range frames {
			p.WriteData(id, false, frame)
		}
		if got := p.ended(id); !strings.Contains(got, "grpc-status=0") {
			t.Errorf("case %d: %s", i, got)
		}
		p.WriteData(id, true, nil) // a late half-close does not harm the connection
	}
}
