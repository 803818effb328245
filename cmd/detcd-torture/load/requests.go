package load

import (
	"context"
	"fmt"
	"io"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

func prefixEnd(prefix string) []byte { return []byte(clientv3.GetPrefixRangeEnd(prefix)) }

func listAll(prefix string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(prefix), RangeEnd: prefixEnd(prefix)}
}

func deleteAll(prefix string) *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: prefixEnd(prefix)}
}

// op wraps a request as a transaction operation.
func op(request proto.Message) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}

func ops(requests ...proto.Message) (all []*pb.RequestOp) {
	for _, r := range requests {
		all = append(all, op(r))
	}
	return all
}

func versionIs(key []byte, version int64) []*pb.Compare {
	return []*pb.Compare{{Key: key, Target: pb.Compare_VERSION,
		TargetUnion: &pb.Compare_Version{Version: version}}}
}

// sendKV sends a Range, Put, DeleteRange or Txn request.
func sendKV(
	ctx context.Context,
	conn grpc.ClientConnInterface,
	m proto.Message,
) (proto.Message, error) {
	kv := pb.NewKVClient(conn)
	switch r := m.(type) {
	case *pb.RangeRequest:
		return kv.Range(ctx, r)
	case *pb.PutRequest:
		return kv.Put(ctx, r)
	case *pb.DeleteRangeRequest:
		return kv.DeleteRange(ctx, r)
	}
	return kv.Txn(ctx, m.(*pb.TxnRequest))
}

func revisionOf(resp proto.Message) int64 {
	return resp.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader().GetRevision()
}

// drain reads a stream to its end.
func drain[M any](stream interface{ Recv() (M, error) }, handle func(M) error) error {
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = handle(m)
		}
		if err != nil {
			return err
		}
	}
}

// randomRangeOptions sets random options of r, except for revisions.
func (c *client) randomRangeOptions(r *pb.RangeRequest) *pb.RangeRequest {
	r.Serializable, r.KeysOnly, r.CountOnly = c.serializable(), c.oneIn(5), c.oneIn(10)
	if c.oneIn(4) {
		r.Limit = c.logUniform(1, 500)
	}
	if c.oneIn(5) {
		r.SortTarget = pb.RangeRequest_SortTarget(c.rand.IntN(len(pb.RangeRequest_SortTarget_name)))
		r.SortOrder = pick(c, pb.RangeRequest_ASCEND, pb.RangeRequest_DESCEND)
	}
	return r
}

// randomCompare compares values with a single byte, which no stored value equals.
func (c *client) randomCompare(key, end []byte) []*pb.Compare {
	return []*pb.Compare{{Key: key, RangeEnd: end, Target: pb.Compare_VALUE,
		Result:      pb.Compare_CompareResult(c.rand.IntN(len(pb.Compare_CompareResult_name))),
		TargetUnion: &pb.Compare_Value{Value: []byte{pick[byte](c, 0, 128, 255)}}}}
}

// history has the journal's completed requests, with abbreviated values.
type history struct {
	mu  sync.Mutex
	ops observed.History
}

// add records a request that was first sent at timestamp call.
func (h *history) add(w *World, client int, call uint64, request, resp proto.Message) {
	// The responding process is unknown, so each operation gets its own incarnation.
	o := observed.Operation{Client: client, Call: call, Incarnation: call,
		Return: w.timestamp(), Outcome: observed.Succeeded,
		Request: abbreviateValues(proto.Clone(request)), Response: abbreviateValues(resp)}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, o)
}

func numberedKey(prefix string, n int) []byte { return fmt.Appendf(nil, "%s%05d", prefix, n) }
