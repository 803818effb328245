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

// kubeWriter writes one object as Kubernetes does, in transactions that compare its mod revision.
// It updates the object repeatedly, like a heartbeat, and deletes it gracefully: an update that
// adds the deletion time, and then the delete. Under a NOSPACE alarm it writes faster, to exhaust
// the reserve. Like an API server, it sometimes compacts to the revision that it saw at its
// previous compaction.
type kubeWriter struct {
	*client.Client
	key []byte
	// revision is the object's last known mod revision, or 0 if it does not exist.
	revision       int64
	size           int // of its value
	valueCount     int
	burstLeft      int   // requests left to send in quick succession
	nextCompaction int64 // the revision to compact to next
}

// kubeWriterBurst is the number of requests in a burst. They store more than the reserve, which is
// the write budget of a NOSPACE alarm.
const kubeWriterBurst = 25

// addKubeWriter adds one, for runs with a tight quota.
func addKubeWriter(a *Actors) *kubeWriter {
	k := &kubeWriter{Client: a.Add(), key: []byte("z/node")}
	k.scheduleNext()
	return k
}

func (k *kubeWriter) scheduleNext() {
	maxDelay := 2 * k.Run.Setup.Think
	if k.burstLeft > 0 {
		k.burstLeft--
		maxDelay = 60 * time.Millisecond
	}
	k.Run.World.After(k.Rand.Duration(maxDelay/20, maxDelay), world.Client, func() {
		switch r := k.Run; {
		case r.Ended():
		case r.HistoryFull() || r.Quiet:
			k.scheduleNext()
		default:
			k.act()
		}
	})
}

// act compacts, or creates, updates or deletes the object.
func (k *kubeWriter) act() {
	switch {
	case k.Rand.Permille(50):
		k.compact()
	case k.revision == 0:
		k.size = 100 + k.Rand.Intn(500)
		put := k.putOp()
		if k.Rand.Permille(300) {
			put = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{put}}}}
		}
		k.write(put, func(bool) { k.scheduleNext() })
	case k.Rand.Permille(800):
		k.write(k.putOp(), func(bool) { k.scheduleNext() })
	default:
		k.size += 30 + k.Rand.Intn(70)
		k.write(k.putOp(), func(ok bool) {
			if !ok {
				k.scheduleNext()
				return
			}
			deletion := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: k.key}}
			k.write(&pb.RequestOp{Request: deletion}, func(bool) { k.scheduleNext() })
		})
	}
}

func (k *kubeWriter) compact() {
	k.Done = func(bool) { k.scheduleNext() }
	to := max(1, k.nextCompaction)
	k.nextCompaction = k.Seen
	k.Send(&pb.CompactionRequest{Revision: to})
}

// putOp returns a put with a unique value.
func (k *kubeWriter) putOp() *pb.RequestOp {
	k.valueCount++
	value := fmt.Appendf(nil, "keeper %d.%d ", k.ID, k.valueCount)
	value = append(value, bytes.Repeat([]byte{'k'}, max(0, k.size-len(value)))...)
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k.key, Value: value}}}
}

// write applies op if the object is unchanged, and otherwise reads it.
func (k *kubeWriter) write(op *pb.RequestOp, done func(ok bool)) {
	unchanged := &pb.Compare{Key: k.key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: k.revision}}
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: k.key}}}
	opIndex := 0
	k.Done = func(ok bool) {
		if !ok {
			if k.Rand.Permille(500) {
				k.SwitchEndpoint()
			}
			done(false)
			return
		}
		k.updateRevision(k.Run.History[opIndex].Response)
		done(k.Run.History[opIndex].Response.(*pb.TxnResponse).GetSucceeded())
	}
	opIndex = k.Send(&pb.TxnRequest{Compare: []*pb.Compare{unchanged}, Success: []*pb.RequestOp{op}, Failure: []*pb.RequestOp{read}})
}

// updateRevision takes the object's revision from a response.
func (k *kubeWriter) updateRevision(resp proto.Message) {
	txn := resp.(*pb.TxnResponse)
	switch first := txn.GetResponses()[0]; {
	case first.GetResponsePut() != nil, first.GetResponseTxn() != nil:
		k.revision = txn.GetHeader().GetRevision()
	case first.GetResponseRange().GetCount() > 0:
		k.revision = first.GetResponseRange().GetKvs()[0].GetModRevision()
	default:
		k.revision = 0
	}
}
