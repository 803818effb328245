package frontend

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client/rpcclient"
	"github.com/detcd/detcd/sim/world/prng"
)

var framingSeeds = flag.Uint64("framing.seeds", 100, "the number of seeds of TestFraming")

// echoConn is a client, and a server that returns each of its messages.
type echoConn struct {
	t       *testing.T
	rng     *prng.Source
	client  *rpcclient.Client
	server  *Conn
	unread  []byte // sent by the client
	streams []*Stream
	// want has the messages that each open call has yet to receive.
	want map[uint32][][]byte
}

// call starts a unary, server-streaming or bidirectional call.
func (c *echoConn) call() {
	message := func() []byte {
		b := make([]byte, c.rng.Intn([]int{2, 100, 20_000, 200_000}[c.rng.Weighted([]int{3, 30, 6, 1})]))
		_, _ = c.rng.Read(b)
		return b
	}
	path, messages := pb.KV_RangeStream_FullMethodName, [][]byte{message()}
	switch c.rng.Intn(3) {
	case 0:
		c.want[c.client.Call(pb.KV_Put_FullMethodName, nil, messages[0])] = messages
		return
	case 1:
		path = pb.Watch_Watch_FullMethodName
		messages = append(messages, message(), message())
	}
	id := c.client.OpenStream(path, nil)
	c.want[id] = messages
	for _, m := range messages {
		c.client.Send(id, m)
	}
	c.client.CloseSend(id)
}

// read passes some of the client's bytes to the server, through shared memory.
func (c *echoConn) read(buffer []byte, batch *Batch) {
	c.unread = append(c.unread, c.client.Output()...)
	n := copy(buffer[:1+c.rng.Intn(1<<c.rng.Intn(17))], c.unread)
	c.unread = c.unread[n:]
	c.server.Receive(1, buffer[:n], batch)
	c.streams = append(c.streams, batch.Streams...)
	mark.Recycle(buffer[:n])
}

// echo advances a call, and reports whether it has ended.
func (c *echoConn) echo(s *Stream) bool {
	for {
		progress, err := s.Push()
		if err != nil || s.Ended() != nil {
			c.t.Fatalf("sending fails: %v, %v", err, s.Ended())
		}
		if progress != port.Sent {
			return false
		}
		message, received, err := s.Receive()
		if received {
			err = s.Send(Buffered(mem.BufferSlice{mem.SliceBuffer(message)}))
		}
		switch {
		case err == io.EOF:
			s.Finish(nil)
			return true
		case err != nil:
			c.t.Fatal(err)
		case !received:
			return false
		}
	}
}

// respond runs the server's calls, and checks what the client receives.
func (c *echoConn) respond() {
	c.streams = slices.DeleteFunc(c.streams, c.echo)
	answers, err := c.client.Receive(c.server.Output(nil))
	if err != nil {
		c.t.Fatal(err)
	}
	for _, a := range answers {
		want := c.want[a.Stream]
		if a.Message != nil {
			if len(want) == 0 || !bytes.Equal(a.Message, want[0]) {
				c.t.Fatalf("stream %d gets a message that it did not send: %.20x", a.Stream, a.Message)
			}
			want = want[1:]
		}
		c.want[a.Stream] = want
		if a.More {
			continue
		}
		if len(want) > 0 || a.Code != 0 || a.Refused || a.Reset {
			c.t.Fatalf("%d messages are missing at the end: %+v", len(want), a)
		}
		delete(c.want, a.Stream)
	}
}

// Connections share their read buffer, and a call may take its request long after the read.
func TestFraming_NeverChangesAResult(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for seed := range *framingSeeds {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runFraming(t, seed) }) {
			return
		}
	}
}

func runFraming(t *testing.T, seed uint64) {
	const calls, maxSteps = 60, 1_000_000
	rng, host := prng.New(seed, "framing"), new(manual)
	config := Config{
		Config: Windows(), Find: Find, MaxMessage: 1 << 20,
		Budget: serve.NewBudget(serve.BudgetConfig{Host: host, Bytes: 1 << 30}),
	}
	conns := make([]*echoConn, 3)
	for i := range conns {
		client := rpcclient.New(rpcclient.Config{Forms: 1 + rng.Below(1<<32)})
		conns[i] = &echoConn{t: t, rng: rng, client: client, server: NewConn(host, config),
			want: map[uint32][][]byte{}}
	}
	buffer, batch := make([]byte, 64<<10), new(Batch)
	waits := func(c *echoConn) bool { return len(c.want) > 0 }
	for step, started := 0, 0; started < calls || slices.ContainsFunc(conns, waits); step++ {
		switch c := conns[rng.Intn(len(conns))]; {
		case step == maxSteps:
			t.Fatal("some calls never end")
		case started < calls && rng.Permille(100):
			started++
			c.call()
		case rng.Permille(700):
			c.read(buffer, batch)
		default:
			c.respond()
		}
	}
	for _, c := range conns {
		c.server.Drained()
		if held := c.server.Reserved(); held != 0 {
			t.Errorf("a connection without calls holds %d bytes", held)
		}
	}
}
