package driver

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
)

// Observer is notified of each turn, on the turn's goroutine, so its methods must be fast.
type Observer interface {
	// TurnBegins receives the turn's load, and how late the member's first timer is.
	TurnBegins(start time.Time, late time.Duration, load Load)
	// TurnEnded receives the number of timers fired, and the member's new status. The status is
	// shared, and must not be modified.
	TurnEnded(took time.Duration, timers int, s *node.Status)
}

// Load counts a turn's items by kind. It reveals only the sizes of keys and values.
type Load struct {
	Writes, WriteBytes     int // proposals, and the keys and values that they put
	Reads                  int // linearizable only: others need no turn
	Messages, MessageBytes int // from peers
	Other                  int // lane completions, watches, lease renewals and so on
}

func (d *Driver) observeBegin(items []item) {
	if o := d.options.Observer; o != nil {
		o.TurnBegins(d.clock.origin.Add(time.Duration(d.clock.now)), d.clock.overdue(), loadOf(items))
	}
}

func (d *Driver) observeEnd(timers int) {
	if o := d.options.Observer; o != nil {
		o.TurnEnded(d.clock.read().Sub(d.clock.now), timers, d.status.Load())
	}
}

func loadOf(items []item) (l Load) {
	for i := range items {
		switch it := &items[i]; it.kind {
		case itemMessage:
			l.Messages++
			l.MessageBytes += len(it.payload)
		case itemCall:
			for c := it.call; c != nil; c = c.nextInGroup {
				l.addCall(&c.need)
			}
		default:
			l.Other++
		}
	}
	return l
}

func (l *Load) addCall(need *calls.Need) {
	switch need.Kind {
	case calls.Propose:
		l.Writes++
		l.WriteBytes += putBytes(need.Request.GetPut()) + txnBytes(need.Request.GetTxn())
	case calls.Linearize:
		l.Reads++
	default:
		l.Other++
	}
}

func putBytes(p *pb.PutRequest) int { return len(p.GetKey()) + len(p.GetValue()) }

// txnBytes counts the puts of both branches. proto.Size would cost several times as much.
func txnBytes(t *pb.TxnRequest) (bytes int) {
	if t == nil {
		return 0
	}
	for _, branch := range [...][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		for _, op := range branch {
			bytes += putBytes(op.GetRequestPut()) + txnBytes(op.GetRequestTxn())
		}
	}
	return bytes
}
