package e2e

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// fieldScenario is a section of testdata/fields.txt, whose head describes the format.
type fieldScenario struct {
	name  string
	lines []string
	want  []string // stock etcd's responses to each line
	sent  map[protoreflect.FullName]bool
}

func readFieldScenarios(t *testing.T) (all []*fieldScenario) {
	for line := range strings.Lines(string(must[[]byte](t)(os.ReadFile("testdata/fields.txt")))) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "== "); ok {
			all = append(all, &fieldScenario{name: name})
		} else if line != "" && line[0] != '#' {
			last := all[len(all)-1]
			last.lines = append(last.lines, line)
		}
	}
	return all
}

// fieldSession sends the lines of a scenario to one server.
type fieldSession struct {
	t       *testing.T
	member  *member
	conn    *grpc.ClientConn
	ctx     context.Context
	cancel  context.CancelFunc
	timeout time.Duration
	streams map[string]grpc.ClientStream
	vars    map[string]string

	omit protoreflect.FullName // is cleared in every request
	sent map[protoreflect.FullName]bool
}

// connectFieldSession waits until a member that was just started serves.
func connectFieldSession(t *testing.T, m *member) *fieldSession {
	// HTTP comes first, as gRPC backs off for a second after a refused connection.
	eventually(t, "the cluster version is set", func() error {
		resp, err := (&http.Client{Timeout: attemptTimeout}).Get("http://" + m.client + "/version")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), `"etcdcluster":"3.7`) {
			return fmt.Errorf("/version: %s", body)
		}
		return nil
	})
	m.awaitServing()
	status, err := m.status()
	if err != nil {
		t.Fatal(err)
	}
	s := &fieldSession{t: t, member: m, conn: dialRaw(t, m), timeout: suite.Timeout(),
		streams: map[string]grpc.ClientStream{}, sent: map[protoreflect.FullName]bool{}}
	s.vars = map[string]string{
		"SELF":  fmt.Sprint(status.Header.MemberId),
		"PEER1": "http://" + freeAddress(t),
		"PEER2": "http://" + freeAddress(t),
		"HASH":  hashedPassword(t, "hashed"),
		"LARGE": strings.Repeat("x", 1100<<10),
	}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	return s
}

const noResponse = "(no response)"

// do sends the request of a line, and returns the responses as text that servers must agree on.
func (s *fieldSession) do(line string) string {
	if line == "StartAndKillAdded" {
		s.startAndKillAdded()
		return ""
	}
	line, count, _ := strings.Cut(line, " => ")
	name, text, _ := strings.Cut(line, " ")
	method := etcdMethods()[name]
	if method == nil {
		s.t.Fatalf("unknown method: %s", line)
	}
	request := s.request(method, text)
	defer time.AfterFunc(s.timeout, s.cancel).Stop()
	stream := s.streams[name]
	if stream == nil || !method.IsStreamingClient() {
		kind := &grpc.StreamDesc{
			ClientStreams: method.IsStreamingClient(), ServerStreams: method.IsStreamingServer()}
		var err error
		stream, err = s.conn.NewStream(s.ctx, kind, "/"+string(method.Parent().FullName())+"/"+name)
		if err != nil {
			return noResponse + err.Error()
		}
		s.streams[name] = stream
	}
	_ = stream.SendMsg(request) // RecvMsg reports the status
	var got string
	for range must[int](s.t)(strconv.Atoi(cmp.Or(count, "1"))) {
		response := s.newMessage(method.Output())
		err := stream.RecvMsg(response)
		if s.ctx.Err() != nil {
			return got + noResponse
		}
		if err != nil {
			return got + err.Error()
		}
		got += "{" + s.normalize(response) + "}"
	}
	return got
}

func (s *fieldSession) newMessage(d protoreflect.MessageDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		s.t.Fatal(err)
	}
	return kind.New().Interface()
}

func (s *fieldSession) request(method protoreflect.MethodDescriptor, text string) proto.Message {
	r := s.newMessage(method.Input())
	expanded := os.Expand(text, func(name string) string { return s.vars[name] })
	if err := prototext.Unmarshal([]byte(expanded), r); err != nil {
		s.t.Fatalf("%s %s: %v", method.Name(), text, err)
	}
	eachSetField(r.ProtoReflect(), func(m protoreflect.Message, f protoreflect.FieldDescriptor) {
		s.sent[f.FullName()] = true
		if f.FullName() == s.omit {
			m.Clear(f)
		}
	})
	return r
}

// normalize prints a response without the values that differ between two runs.
func (s *fieldSession) normalize(response proto.Message) string {
	switch r := response.(type) {
	case *pb.AuthenticateResponse:
		s.ctx = metadata.NewOutgoingContext(s.ctx, metadata.Pairs("token", r.Token))
		r.Token = ""
	case *pb.MemberAddResponse:
		s.vars["ADDED"] = fmt.Sprint(r.GetMember().GetID())
	case *pb.LeaseTimeToLiveResponse:
		r.TTL = min(r.TTL, 1)
	}
	if r, ok := response.(interface{ GetMembers() []*pb.Member }); ok {
		slices.SortFunc(r.GetMembers(), func(a, b *pb.Member) int { return cmp.Compare(a.Name, b.Name) })
	}
	eachSetField(response.ProtoReflect(), func(m protoreflect.Message, f protoreflect.FieldDescriptor) {
		if f.Parent().Name() == "ResponseHeader" && f.Name() != "revision" {
			m.Clear(f)
		}
	})
	text := prototext.MarshalOptions{}.Format(response)
	for name, value := range s.vars {
		text = strings.ReplaceAll(text, value, "$"+name)
	}
	return strings.NewReplacer(s.member.client, "CLIENT", s.member.peer, "PEER").Replace(text)
}

// eachSetField visits the populated fields of a message, nested ones first.
func eachSetField(m protoreflect.Message,
	visit func(protoreflect.Message, protoreflect.FieldDescriptor)) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				eachSetField(v.List().Get(i).Message(), visit)
			}
		default:
			eachSetField(v.Message(), visit)
		}
		visit(m, f)
		return true
	})
}

// startAndKillAdded makes the cluster lose its quorum. In detcd, adding a voter is not enough for
// that: it counts only once it has started.
func (s *fieldSession) startAndKillAdded() {
	url := s.vars["PEER1"]
	added := newCluster(s.t, 1, "--name=added", "--unsafe-no-fsync", "--listen-peer-urls="+url,
		"--initial-advertise-peer-urls="+url, "--initial-cluster-state=existing",
		"--advertise-client-urls="+s.vars["PEER2"], // responses are compared by the variable's name
		"--initial-cluster=added="+url+","+s.member.name+"="+s.member.peerURL()).members[0]
	added.command = s.member.command
	added.start()
	added.awaitServing()
	added.kill()
}
