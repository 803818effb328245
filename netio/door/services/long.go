package services

import (
	"context"
	"runtime"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/statemachine"
)

// Reads of many keys, and watches that catch up, take a processor for long. Clients take turns at that,
// and at least one processor is left for everything else. So who asks for much waits for itself.

const (
	// longFrom is from how many bytes on a read takes turns.
	longFrom = 256 << 10
	// longMost is how many such reads of a client may wait. Each holds the view that it will read.
	longMost = 256
)

// newLong returns places for long work.
func newLong() *shares.Places { return shares.New(max(1, runtime.GOMAXPROCS(0)/2)) }

// longRead returns the work of a range; nil: it is not long.
func (srv *Server) longRead(ctx context.Context, r *pb.RangeRequest) (*shares.Work, error) {
	v := srv.backend.AcquireView()
	weight := v.RangeWeight(r)
	v.Release()
	who := srv.callerOf(ctx)
	return srv.longWork(who.Client(), weight)
}

// longWork returns the work of reading so many bytes; nil: it is not long. It fails where too many
// reads of the client wait.
func (srv *Server) longWork(client string, weight int64) (*shares.Work, error) {
	if weight < longFrom {
		return nil, nil
	}
	if srv.long.Queued(client) >= longMost {
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return srv.long.Work(client), nil
}

// txnWeight is about how many bytes a transaction looks at that only reads.
func txnWeight(r *pb.TxnRequest, v *statemachine.View) (sum int64) {
	for _, ops := range [][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			if one := op.GetRequestRange(); one != nil {
				sum += v.RangeWeight(one)
			} else if inner := op.GetRequestTxn(); inner != nil {
				sum += txnWeight(inner, v)
			}
		}
	}
	return sum
}

// takesTurns is whatever carries a handler's messages to a client. It gives the work's place back
// before it waits for that client.
type takesTurns interface{ TakeTurns(*shares.Work) }

// takeTurns has what a request's handler sends be part of its work.
func takeTurns(ctx context.Context, w *shares.Work) {
	grpc.ServerTransportStreamFromContext(ctx).(takesTurns).TakeTurns(w)
}
