package actor

import (
	"bytes"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// keeper is a client that has one object, and writes it as Kubernetes does: in a transaction, at
// the revision that it has read. It renews the object again and again, as a heartbeat, and deletes
// it gracefully: an update that adds when, and then the deletion. It goes on while the space is
// used up, and faster then, so that a reserve comes to its end. At times it compacts as an API
// server does: to where the history ended as it did so before.
type keeper struct {
	*client.Client
	group string
	key   []byte
	// revision is that of the object as the keeper knows it; 0: there is none.
	revision int64
	size     int // of its value
	values   int
	hurry    int   // so many requests are made without much rest
	turn     int64 // the revision to compact to next
}

// keeperHurry is how many requests a keeper makes in a hurry. What they store is more than the reserve.
const keeperHurry = 25

// addKeeper adds one where space is scarce.
func addKeeper(r *Actors) *keeper {
	k := &keeper{Client: r.Add(), group: "z", key: []byte("z/node")}
	k.rest()
	return k
}

func (k *keeper) rest() {
	most := 2 * k.Run.Setup.Think
	if k.hurry > 0 {
		k.hurry--
		most = 60 * time.Millisecond
	}
	k.Run.World.After(k.Chance.Duration(most/20, most), world.Client, func() {
		switch r := k.Run; {
		case r.Ended():
		case r.HistoryFull() || r.Quiet:
			k.rest()
		default:
			k.next()
		}
	})
}

// next creates the object, renews it or deletes it.
func (k *keeper) next() {
	switch {
	case k.Chance.Permille(50):
		k.compact()
	case k.revision == 0:
		k.size = 100 + k.Chance.Intn(500)
		put := k.put()
		if k.Chance.Permille(300) {
			put = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{put}}}}
		}
		k.write(put, func(bool) { k.rest() })
	case k.Chance.Permille(800):
		k.write(k.put(), func(bool) { k.rest() })
	default:
		k.size += 30 + k.Chance.Intn(70)
		k.write(k.put(), func(ok bool) {
			if !ok {
				k.rest()
				return
			}
			deletion := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: k.key}}
			k.write(&pb.RequestOp{Request: deletion}, func(bool) { k.rest() })
		})
	}
}

func (k *keeper) compact() {
	k.Done = func(bool) { k.rest() }
	to := max(1, k.turn)
	k.turn = k.Seen
	k.Send(&pb.CompactionRequest{Revision: to}, "")
}

// put makes a put of a value that no other has.
func (k *keeper) put() *pb.RequestOp {
	k.values++
	value := fmt.Appendf(nil, "keeper %d.%d ", k.ID, k.values)
	value = append(value, bytes.Repeat([]byte{'k'}, max(0, k.size-len(value)))...)
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k.key, Value: value}}}
}

// write changes the object if it still is as it was read. Else the keeper learns how it is now.
func (k *keeper) write(op *pb.RequestOp, then func(ok bool)) {
	unchanged := &pb.Compare{Key: k.key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: k.revision}}
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: k.key}}}
	made := 0
	k.Done = func(ok bool) {
		if !ok {
			if k.Chance.Permille(500) {
				k.Move()
			}
			then(false)
			return
		}
		k.learn(k.Run.History[made].Response)
		then(k.Run.History[made].Response.(*pb.TxnResponse).GetSucceeded())
	}
	made = k.Send(&pb.TxnRequest{Compare: []*pb.Compare{unchanged}, Success: []*pb.RequestOp{op}, Failure: []*pb.RequestOp{read}}, k.group)
}

// learn takes what an answer says of the object.
func (k *keeper) learn(answer proto.Message) {
	txn := answer.(*pb.TxnResponse)
	switch first := txn.GetResponses()[0]; {
	case first.GetResponsePut() != nil, first.GetResponseTxn() != nil:
		k.revision = txn.GetHeader().GetRevision()
	case first.GetResponseRange().GetCount() > 0:
		k.revision = first.GetResponseRange().GetKvs()[0].GetModRevision()
	default:
		k.revision = 0
	}
}
