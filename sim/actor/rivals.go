package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// rivals are two clients of one hot key. One puts it without rest. The other one makes requests that
// depend on its value, so that what its member has read is out of date when the entry is applied.
type rivals struct {
	writer, reader *client.Client
	values         int
	last           []byte // the value that the writer has sent last
	busy           bool   // the reader waits for an answer
}

const (
	rivalGroup = "z"
	// rivalWrites bounds the writer's puts for one request of the reader: a history must stay short.
	rivalWrites = 12
)

var hotKey = []byte("z/hot")

// addRivals adds them to some runs.
func addRivals(r *Actors) {
	if prng.New(r.Setup.Seed, "rivals").Permille(250) {
		(&rivals{writer: r.Add(), reader: r.Add()}).rest()
	}
}

func (v *rivals) rest() {
	r := v.reader.Run
	r.World.After(v.reader.Chance.Duration(time.Second, 15*time.Second), world.Client, func() {
		switch {
		case r.Ended():
		case r.HistoryFull() || r.Quiet:
			v.rest()
		default:
			v.busy = true
			v.reader.Done = func(bool) { v.busy = false }
			v.reader.Send(v.request(), rivalGroup)
			v.write(rivalWrites)
		}
	})
}

// write puts the hot key until the reader has its answer.
func (v *rivals) write(left int) {
	if r := v.writer.Run; left > 0 && v.busy && !r.Ended() {
		v.last = v.value()
		v.writer.Done = func(bool) { v.write(left - 1) }
		v.writer.Send(&pb.PutRequest{Key: hotKey, Value: v.last}, rivalGroup)
	} else if v.busy {
		v.reader.Done = func(bool) { v.rest() }
	} else {
		v.rest()
	}
}

// value makes one that no other put has. All are equally long, so that sizes decide no compare.
func (v *rivals) value() []byte {
	v.values++
	return fmt.Appendf(nil, "%04d of rivals %04d %280s", v.values*7919%10000, v.writer.ID, "")
}

// request compares the hot key or a range around it, or keeps its value.
func (v *rivals) request() *pb.TxnRequest {
	chance := v.reader.Chance
	put := func(r *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	signed := []*pb.RequestOp{put(&pb.PutRequest{Key: client.RivalKey, Value: v.value()})}
	if chance.Permille(300) {
		return &pb.TxnRequest{Success: append(signed, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true, PrevKv: true}))}
	}
	c := &pb.Compare{Key: hotKey, Target: pb.Compare_VALUE, Result: pb.Compare_CompareResult(chance.Intn(4)),
		TargetUnion: &pb.Compare_Value{Value: v.last}}
	if chance.Permille(300) {
		c.RangeEnd = []byte("z/i")
	}
	txn := &pb.TxnRequest{Compare: []*pb.Compare{c}, Success: signed, Failure: signed}
	if v.values%2 == 0 { // the proposer has to predict whether the value is needed
		txn.Success = append(signed, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true}))
	}
	return txn
}
