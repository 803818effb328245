package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world/prng"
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
	// maxHotKeyWrites bounds the puts per request of the reader, to keep the history short.
	maxHotKeyWrites = 12
)

var hotKey = []byte("z/hot")

// addHotKeyPair adds one to some runs.
func addHotKeyPair(a *Actors) {
	if prng.New(a.Setup.Seed, "rivals").Permille(250) {
		(&hotKeyPair{writer: a.Add(), reader: a.Add()}).scheduleNext()
	}
}

func (p *hotKeyPair) scheduleNext() {
	r := p.reader.Run
	r.Pause(p.reader.Rand.Duration(time.Second, 15*time.Second), func() {
		switch {
		case r.Ended():
		case r.HistoryFull() || r.Quiet:
			p.scheduleNext()
		default:
			p.readerPending = true
			p.reader.Done = func(bool) { p.readerPending = false }
			p.reader.Send(p.nextRequest())
			p.write(maxHotKeyWrites)
		}
	})
}

// write puts the hot key until the reader has its response.
func (p *hotKeyPair) write(remaining int) {
	if r := p.writer.Run; remaining > 0 && p.readerPending && !r.Ended() {
		p.lastValue = p.nextValue()
		p.writer.Done = func(bool) { p.write(remaining - 1) }
		p.writer.Send(&pb.PutRequest{Key: hotKey, Value: p.lastValue})
	} else if p.readerPending {
		p.reader.Done = func(bool) { p.scheduleNext() }
	} else {
		p.scheduleNext()
	}
}

// nextValue returns a unique value. All have the same length, so that sizes decide no compare.
func (p *hotKeyPair) nextValue() []byte {
	p.valueCount++
	return fmt.Appendf(nil, "%04d of rivals %04d %280s", p.valueCount*7919%10000, p.writer.ID, "")
}

// nextRequest returns a transaction that compares the hot key or a range around it, or keeps its
// value.
func (p *hotKeyPair) nextRequest() *pb.TxnRequest {
	rng := p.reader.Rand
	put := func(r *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	markerOps := []*pb.RequestOp{put(&pb.PutRequest{Key: client.RivalKey, Value: p.nextValue()})}
	if rng.Permille(300) {
		return &pb.TxnRequest{Success: append(markerOps, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true, PrevKv: true}))}
	}
	c := &pb.Compare{Key: hotKey, Target: pb.Compare_VALUE, Result: pb.Compare_CompareResult(rng.Intn(4)),
		TargetUnion: &pb.Compare_Value{Value: p.lastValue}}
	if rng.Permille(300) {
		c.RangeEnd = []byte("z/i")
	}
	txn := &pb.TxnRequest{Compare: []*pb.Compare{c}, Success: markerOps, Failure: markerOps}
	if p.valueCount%2 == 0 { // the proposer has to predict whether the value is needed
		txn.Success = append(markerOps, put(&pb.PutRequest{Key: hotKey, IgnoreValue: true}))
	}
	return txn
}
