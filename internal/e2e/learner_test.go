package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/detcd/detcd/internal/testutil/suite"
)

const refusedByLearner = `FailedPrecondition "etcdserver: rpc not supported for learner"`

// A learner is asked for every method that etcd's protocol files have. It refuses all but a few, before it looks at the request; what it serves has probes of its own.
func TestLearner_ServesAndRefuses(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	leader := c.members[0]
	learner, id := c.addMember(leader, true)
	learner.start()
	learner.awaitServing()
	conn := dialRaw(t, learner)
	var probes []probe
	for _, file := range []protoreflect.FileDescriptor{pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				if m := methods.Get(j); !slices.Contains([]protoreflect.Name{"Status", "Snapshot"}, m.Name()) {
					probes = append(probes, probe{name: string(m.FullName()), want: refusedByLearner, ask: asking(conn, m, &emptypb.Empty{})})
				}
			}
		}
	}
	method := func(service int, name protoreflect.Name) protoreflect.MethodDescriptor {
		return pb.File_rpc_proto.Services().Get(service).Methods().ByName(name)
	}
	const kv, watch, maintenance = 0, 1, 4
	local := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
	reading := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: local}}}}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}}
	probes = append(probes,
		probe{name: "status", want: "answered", ask: asking(conn, method(maintenance, "Status"), &pb.StatusRequest{})},
		probe{name: "a snapshot", want: "answered", ask: asking(conn, method(maintenance, "Snapshot"), &pb.SnapshotRequest{})},
		probe{name: "a serializable range", want: "answered", ask: asking(conn, method(kv, "Range"), local)},
		probe{name: "a serializable range without a key", want: `InvalidArgument "etcdserver: key is not provided"`,
			ask: asking(conn, method(kv, "Range"), &pb.RangeRequest{Serializable: true})},
		probe{name: "a linearizable range", want: refusedByLearner, ask: asking(conn, method(kv, "Range"), &pb.RangeRequest{Key: []byte("k")})},
		probe{name: "a serializable range in chunks", want: refusedByLearner, ask: asking(conn, method(kv, "RangeStream"), local)},
		probe{name: "a transaction that only reads", want: refusedByLearner, ask: asking(conn, method(kv, "Txn"), reading)},
		probe{name: "a watch", want: refusedByLearner, ask: asking(conn, method(watch, "Watch"), create)},
		probe{name: "a watch that wants a leader", want: refusedByLearner, ask: func(ctx context.Context) (any, error) {
			ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
			return asking(conn, method(watch, "Watch"), create)(ctx)
		}},
		probe{name: "it is to lead", want: `FailedPrecondition "etcdserver: bad leader transferee"`,
			ask: asking(dialRaw(t, leader), method(maintenance, "MoveLeader"), &pb.MoveLeaderRequest{TargetID: id})},
		probe{name: "/health", want: `200 {"health":"true","reason":""}` + "\n", ask: getting(learner, "/health")},
		probe{name: "/livez", want: "200 ok\n", ask: getting(learner, "/livez")},
		probe{name: "/readyz", ask: getting(learner, "/readyz"), want: "503 [+]data_corruption ok\n[+]linearizable_read ok\n[+]serializable_read ok\n[-]non_learner failed: not supported for learner\n"},
		probe{name: "etcdctl endpoint health", want: "exit status 1", ask: healthy(learner)},
	)
	runProbes(t, probes)

	eventually(t, "the learner is promoted", func() error {
		_, err := newClient(t, leader).MemberPromote(t.Context(), id)
		return err
	})
	eventually(t, "it serves all there is", func() error {
		_, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
		return err
	})
	runProbes(t, []probe{
		{name: "/readyz of a voter", want: "200 ok\n", ask: getting(learner, "/readyz")},
		{name: "etcdctl endpoint health of a voter", want: "well", ask: healthy(learner)},
	})
}

// asking calls a method once, and waits for its first answer.
func asking(conn *grpc.ClientConn, m protoreflect.MethodDescriptor, request proto.Message) func(context.Context) (any, error) {
	full := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
	return func(ctx context.Context) (any, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if !m.IsStreamingClient() && !m.IsStreamingServer() {
			return "answered", conn.Invoke(ctx, full, request, &emptypb.Empty{})
		}
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}, full)
		if err != nil {
			return nil, err
		}
		if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		return "answered", stream.RecvMsg(&emptypb.Empty{})
	}
}

// getting is a request over HTTP; the answer is its status and the lines of the body, sorted: stock etcd looks at its checks in any order.
func getting(m *member, path string) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) {
		status, body, err := httpGet(ctx, "http://"+m.client+path)
		return fmt.Sprint(status, " ", strings.Join(slices.Sorted(strings.Lines(strings.TrimSpace(body)+"\n")), "")), err
	}
}

// healthy is what etcdctl says of a member.
func healthy(m *member) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) {
		if err := exec.CommandContext(ctx, etcdctlBinary, "--endpoints", m.client, "endpoint", "health").Run(); err != nil {
			return err, nil //nolint:nilerr // how it ends is the answer
		}
		return "well", nil
	}
}

// detcdctl adds a learner, follows it, and lets it vote when it has caught up.
func TestMemberAdd_WaitsUntilTheMemberVotes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	leader, one := c.members[0], newCluster(t, 1).members[0]
	putThrough(t, newClient(t, leader), "before", 20)
	url := "http://" + one.peer
	var said, asides syncBuffer
	add := exec.Command(ourEtcdctl(t), "--endpoints", leader.client, "member", "add", "joins", "--peer-urls", url, "--promote")
	add.Stdout, add.Stderr = &said, &asides
	if err := add.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- add.Wait() }()
	eventually(t, "it waits", func() error {
		// The two outputs are copied independently.
		if !strings.Contains(asides.String(), "joins has not started yet\n") ||
			!strings.Contains(said.String(), `ETCD_INITIAL_CLUSTER_STATE="existing"`) {
			return fmt.Errorf("it says %q, and aside %q", said.String(), asides.String())
		}
		return nil
	})
	// The variables that it prints are enough to start the member.
	one.flags = []string{"--data-dir", one.dir, "--listen-peer-urls", url, "--listen-client-urls", "http://" + one.client, "--advertise-client-urls", "http://" + one.client}
	one.command = func(name string, args ...string) *exec.Cmd {
		p := exec.Command(name, args...)
		for line := range strings.Lines(said.String()) {
			if strings.HasPrefix(line, "ETCD_") {
				p.Env = append(p.Env, strings.ReplaceAll(strings.TrimSpace(line), `"`, ""))
			}
		}
		return p
	}
	one.start()
	if err := <-ended; err != nil {
		t.Fatalf("%v: it says %q, and aside %q", err, said.String(), asides.String())
	}
	if text := said.String(); !strings.Contains(text, "added as learner to cluster") || !strings.Contains(text, "promoted in cluster") {
		t.Errorf("it says %q", text)
	}
	one.awaitServing()
	if s, err := one.status(); err != nil || s.IsLearner {
		t.Errorf("the member says %v, %v", s, err)
	}
}

// Where the members are to promote learners by themselves, nobody has to ask for it.
func TestLearner_IsPromotedByItself(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 1, "--learner-auto-promote")
	learner, _ := c.addMember(c.members[0], true)
	learner.start()
	learner.awaitServing()
	eventually(t, "the learner votes", func() error {
		s, err := learner.status()
		if err == nil && s.IsLearner {
			err = errors.New("it learns")
		}
		return err
	})
}

// syncBuffer keeps what a process writes, and may be read meanwhile.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
