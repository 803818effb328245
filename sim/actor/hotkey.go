package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// hotKeyPair ("rivals" in plans) is two clients of one hot key. The writer puts it continuously.
// The reader's transactions depend on its value, so the member's read set is stale when the entry
// is applied.
type hotKeyPair struct {
	writer, reader *client.Client
	valueCount     int
	lastValue      []byte // the writer's latest value
	readerPending  bool
}

const (
	hotKeyGroup = "z"
	// maxHotKeyWrites bounds the puts per request of the reader, to keep the history short.
	maxHotKeyWrites = 12
)

var hotKey = []byte("z/hot")

// addHotKeyPair adds one to some runs.
func addHotKeyPair(r *Actors) {
	if prng.New(r.Setup.Seed, "rivals").Permille(250) {
		(&hotKeyPair{writer: r.Add(), reader: r.Add()}).scheduleNext()
	}
}

func (v *hotKeyPair) scheduleNext() {
	r := v.reader.Run
	r.World.After(v.reader.Chance.Duration(time.Second, 15*time.Second), world.Client, func() {
		switch {
		case r.Ended():
		case r.HistoryFull() || r.Quiet:
			v.scheduleNext()
		default:
			v.readerPending = true
			v.reader.Done = func(bool) { v.readerPending = false }
			v.reader.Send(v.nextRequest(), hotKeyGroup)
			v.write(maxHotKeyWrites)
		}
	})
}

// write puts the hot key until the reader has its response.
func (v *hotKeyPair) write(remaining int) {
	if r := v.writer.Run; remaining > 0 && v.readerPending && !r.Ended() {
		v.lastValue = v.nextValue()
		v.writer.Done = func(bool) { v.write(remaining - 1) }
		v.writer.Send(&pb.PutRequest{Key: hotKey, Value: v.lastValue}, hotKeyGroup)
	} else if v.readerPending {
		v.reader.Done = func(bool) { v.scheduleNext() }
	} else {
		v.scheduleNext()
	}
}

// nextValue returns a unique value. All have the same length, so that sizes decide no compare.
func (v *hotKeyPair) nextValue() []byte {
	v.valueCount++
	return fmt.Appendf(nil, "%04d of rivals %04d %280s", v.valueCount*7919%10000, v.writer.ID, "")
}

// nextRequest returns a transaction that compares the hot key or a range around it, or keeps its
// value.
func (v *hotKeyPair) nextRequest() *pb.TxnRequest {
	rng := v.reader.Chance
	put := func(r *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	markerOps := []*pb.RequestOp{put(&pb.PutRequest{Key: client.RivalKey, Value: v.nextValue()})}
	if rng.Permille(300) {
		return &pb.TxnRequest{Success: append(markerOps, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true, PrevKv: true}))}
	}
	c := &pb.Compare{Key: hotKey, Target: pb.Compare_VALUE, Result: pb.Compare_CompareResult(rng.Intn(4)),
		TargetUnion: &pb.Compare_Value{Value: v.lastValue}}
	if rng.Permille(300) {
		c.RangeEnd = []byte("z/i")
	}
	txn := &pb.TxnRequest{Compare: []*pb.Compare{c}, Success: markerOps, Failure: markerOps}
	if v.valueCount%2 == 0 { // the proposer has to predict whether the value is needed
		txn.Success = append(markerOps, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true}))
	}
	return txn
}
