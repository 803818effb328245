package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world/prng"
)

// permissionProber ("snoop" in plans) accesses possibly forbidden keys indirectly: in transactions,
// through PrevKv, and through other users' leases.
type permissionProber struct {
	*client.Client
	valueCount int
	innerRNG   *prng.Source // draws when to use Generator.Inner
}

// probedGroup is the last key group, which every run has.
const probedGroup = "z"

// addPermissionProber adds one to runs with users.
func addPermissionProber(a *Actors) {
	if a.Setup.Users {
		prober := &permissionProber{Client: a.Add(), innerRNG: a.World.Stream("snoop within")}
		a.ActAs(&prober.Connection, "snoop", client.Guests...)
		prober.Done = func(bool) { prober.scheduleNext() }
		prober.scheduleNext()
	}
}

func (p *permissionProber) scheduleNext() {
	p.Run.Pause(p.Rand.Duration(0, 500*time.Millisecond), func() {
		switch r := p.Run; {
		case r.Ended() || r.Quiet:
		case r.HistoryFull():
			p.scheduleNext()
		default:
			if p.Rand.Permille(100) {
				p.SwitchEndpoint()
			}
			if p.innerRNG.Permille(600) {
				inner := p.Workload.Inner(workload.Known{Revision: p.Seen, Compacted: r.Compacted})
				p.Send(inner)
				return
			}
			p.Send(p.nextRequest())
		}
	})
}

func (p *permissionProber) nextRequest() proto.Message {
	c := p.Rand
	key := fmt.Appendf(nil, "%s/%02d", probedGroup, c.Intn(4))
	p.valueCount++
	put := &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "snoop %d", p.valueCount)}
	rangeReq := &pb.RangeRequest{Key: key}
	switch c.Intn(3) {
	case 0:
		rangeReq.RangeEnd = []byte{0}
	case 1: // a permission may end within it
		rangeReq.RangeEnd = fmt.Appendf(nil, "%s/%02d", probedGroup, 2+c.Intn(6))
	}
	wrap := func(ops ...*pb.RequestOp) *pb.TxnRequest {
		if c.Permille(200) {
			return &pb.TxnRequest{Failure: ops}
		}
		return &pb.TxnRequest{Success: ops}
	}
	putOp := func() *pb.RequestOp { return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}} }
	rangeOp := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: rangeReq}}
	nest := func(t *pb.TxnRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: t}}
	}
	lease := int64(0)
	if known := p.Run.LeaseIDs(); len(known) > 0 {
		lease = known[len(known)-1-c.Intn(min(len(known), 4))]
	}
	switch c.Weighted([]int{4, 2, 3, 2, 3, 2, 4, 1}) {
	case 0:
		put.PrevKv = true
		return wrap(putOp())
	case 1:
		put.Lease = lease
		return wrap(putOp())
	case 2:
		return wrap(nest(wrap(putOp())))
	case 3:
		return wrap(nest(wrap(rangeOp)))
	case 4:
		return rangeReq
	case 5:
		return workload.Streamed{RangeRequest: rangeReq}
	case 6:
		del := &pb.DeleteRangeRequest{Key: key, RangeEnd: rangeReq.RangeEnd, PrevKv: true}
		if c.Permille(500) {
			return del
		}
		return wrap(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: del}})
	}
	return &pb.CompactionRequest{Revision: max(1, p.Run.Compacted)}
}
