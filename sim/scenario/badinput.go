package scenario

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

// DamagesStream restores damaged copies of a member's state, as a transfer or a full backup carries
// it. The decoders run before the checksum at its end is known. Each copy must be refused.
func (r *Run) DamagesStream() {
	leader := r.Leader()
	if !r.begin(leader != nil && !leader.ValuesDamaged) {
		return
	}
	const invariant = "a damaged snapshot is refused"
	view := leader.Process.Member.AcquireView()
	defer view.Release()
	reader := view.Snapshot()
	defer reader.Close()
	var stream bytes.Buffer
	if _, err := io.Copy(&stream, reader); err != nil {
		r.Failf(invariant, "%s cannot read its state: %v", leader.Name, err)
		return
	}
	if m, err := statemachine.Restore(bytes.NewReader(stream.Bytes())); err != nil ||
		m.StateHash() != view.StateHash() {
		r.Failf(invariant, "the intact state of %s does not restore: %v", leader.Name, err)
	}
	rng := r.World.Stream("damaged stream")
	for range 40 {
		damaged, offset := damageBytes(stream.Bytes(), rng)
		if _, err := statemachine.Restore(bytes.NewReader(damaged)); err == nil {
			r.Failf(invariant, "damage at offset %d of %d goes unnoticed", offset, stream.Len())
		}
	}
}

// damageBytes returns a copy with one change. Most are near an end, as the middle has only values.
func damageBytes(intact []byte, rng *prng.Source) (damaged []byte, offset int) {
	offset = rng.Intn(min(len(intact), 16<<rng.Intn(12)))
	if rng.Permille(500) {
		offset = len(intact) - 1 - offset
	}
	damaged = slices.Clone(intact)
	switch rng.Intn(8) {
	case 0:
		return damaged[:offset], offset
	case 1:
		return slices.Delete(damaged, offset, offset+1), offset
	case 2:
		overlong := bytes.Repeat([]byte{0xff}, 1+rng.Intn(12)) // as a varint
		return slices.Insert(damaged, offset+1, overlong...), offset
	case 3:
		damaged[offset]--
	case 4:
		damaged[offset] = max(1, damaged[offset]) ^ damaged[offset] // 0, or 1 if it was 0
	default:
		damaged[offset] ^= 1 << rng.Intn(8)
	}
	return damaged, offset
}

// InvalidRequests sends administrative requests that etcd refuses too. Each must get its status
// code, and leave the members as they are.
func (r *Run) InvalidRequests() {
	if !r.begin(!r.Setup.Users && !r.Setup.HasQuota() && r.Setup.Limits.LargeResponseBytes == 0) ||
		!awaitStableLeader(r) {
		return
	}
	defer liveness.Steady(r.Cluster)()
	at := r.Leader()
	members := func() string {
		v := at.Process.Member.AcquireView()
		defer v.Release()
		return fmt.Sprint(v.Members())
	}
	before := members()
	c := r.Clients.Add()
	c.At = at
	for _, row := range invalidRequests(at) {
		var reply *client.Reply
		c.Invoke(client.ServeWithin, row.request, func(got client.Reply) { reply = &got })
		r.Clients.WidenWindows()
		if !r.await("a refusal", func() bool { return reply != nil }) {
			return
		}
		err, _ := reply.Value.(error)
		if reply.Got && status.Code(err) != row.code || members() != before {
			r.Failf("an invalid request is refused",
				"%T{%.100v} gets %v instead of %v, with the members %s",
				row.request, fmt.Sprint(row.request), reply.Value, row.code, members())
		}
	}
}

type invalidRequest struct {
	request proto.Message
	code    codes.Code
}

func invalidRequests(at *cluster.Replica) []invalidRequest {
	add := func(urls ...string) proto.Message { return &pb.MemberAddRequest{PeerURLs: urls} }
	return []invalidRequest{
		{add(), codes.InvalidArgument},
		{add("http://no-port.simulated"), codes.InvalidArgument},
		{add("http://%zz"), codes.InvalidArgument},
		{&pb.MemberUpdateRequest{ID: uint64(at.Peer.ID), PeerURLs: []string{"m0:2380"}},
			codes.InvalidArgument},
		{&pb.MemberRemoveRequest{}, codes.NotFound},
		{&pb.DowngradeRequest{Action: 9}, codes.Unknown},
		{&inspectpb.FindRequest{Pattern: strings.Repeat("*", 2<<10)}, codes.InvalidArgument},
		{&inspectpb.ShadowCommand{Action: 99}, codes.InvalidArgument},
		{&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_PROMOTE, DeadlineMs: 1},
			codes.InvalidArgument},
		{&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_FORCE}, codes.InvalidArgument},
	}
}
