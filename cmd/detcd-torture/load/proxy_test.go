package load

import (
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
	"github.com/detcd/detcd/embed"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startMember returns the address of a sound member that only this test uses.
func startMember(t *testing.T) string {
	m := must(embed.Start(t.Context(),
		embed.Config{Temporary: true, ClientURLs: []string{"http://127.0.0.1:0"}}))
	t.Cleanup(func() { m.Close() })
	return m.Endpoints()[0]
}

func dial(t *testing.T, kind protocol.Kind, address string) *protocol.Conn {
	conn := must(protocol.Dial(kind, protocol.Target{Address: address}))
	t.Cleanup(conn.Close)
	return conn
}

// lie sees each request and each answer, one at a time. It says whether it has changed it.
type lie func(proto.Message) bool

// about makes a lie that sees one type of message only.
func about[M proto.Message](change func(M) bool) lie {
	return func(m proto.Message) bool {
		one, ok := m.(M)
		return ok && change(one)
	}
}

// liar is a proxy for all of gRPC. With a sound member behind it, it is a server with one bug.
type liar struct {
	address string
	member  *protocol.Conn

	mu   sync.Mutex
	lie  lie
	told int
}

func startLiar(t *testing.T, lie lie) *liar {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	l := &liar{address: listener.Addr().String(), lie: lie}
	l.member = dial(t, protocol.Plain, startMember(t))
	server := grpc.NewServer(grpc.UnknownServiceHandler(l.serve),
		grpc.MaxRecvMsgSize(math.MaxInt32))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return l
}

func (l *liar) lies() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.told
}

func (l *liar) serve(_ any, client grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(client)
	name := protoreflect.FullName(strings.ReplaceAll(method[1:], "/", "."))
	d := must(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor)
	member, err := l.member.NewStream(client.Context(),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		_ = l.pass(d.Input(), client.RecvMsg, member.SendMsg) // the other direction tells why
		_ = member.CloseSend()
	}()
	if err := l.pass(d.Output(), member.RecvMsg, client.SendMsg); err != io.EOF {
		return err
	}
	return nil
}

func (l *liar) pass(d protoreflect.MessageDescriptor, receive, send func(any) error) error {
	kind := must(protoregistry.GlobalTypes.FindMessageByName(d.FullName()))
	for {
		m := kind.New().Interface()
		if err := receive(m); err != nil {
			return err
		}
		l.mu.Lock()
		if l.lie(m) {
			l.told++
		}
		l.mu.Unlock()
		if err := send(m); err != nil {
			return err
		}
	}
}
