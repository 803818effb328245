package load

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
)

// All clients contend for one register, and move to the next after registerRequests: each write
// with an unknown outcome doubles Porcupine's search.
const registerClients, registerRequests = 5, 30

// registers are single keys whose clients never retry a request.
type registers struct {
	history  history
	requests atomic.Int64
}

func startRegisters(p *Phase) *registers {
	r := new(registers)
	for number := range registerClients {
		var version int64 // the last that the client has read
		p.spawn(p.App, 10*time.Millisecond, func(ctx context.Context, c *client) error {
			key := numberedKey(p.prefix("reg"), int(r.requests.Add(1)/registerRequests))
			request := c.randomRegisterRequest(key, version)
			call := p.timestamp()
			resp, err := sendKV(ctx, c.conn, request)
			if err != nil {
				resp = nil
			}
			if got, ok := resp.(*pb.RangeResponse); ok && len(got.Kvs) > 0 {
				version = got.Kvs[0].Version
			}
			r.history.add(p.World, number, call, request, resp)
			return err
		})
	}
	return r
}

func (c *client) randomRegisterRequest(key []byte, version int64) proto.Message {
	get := &pb.RangeRequest{Key: key}
	put := &pb.PutRequest{Key: key, Value: newValue(c.rand, key, int(c.logUniform(minValueBytes, 5000))),
		PrevKv: c.oneIn(2)}
	switch n := c.rand.IntN(10); {
	case n < 2:
		return put
	case n < 4:
		return &pb.TxnRequest{
			Compare: versionIs(key, version),
			Success: ops(put),
			Failure: ops(get),
		}
	case n < 5:
		return &pb.DeleteRangeRequest{Key: key, PrevKv: true}
	}
	return get
}

// NotLinearizable is the error for an operation history that Porcupine cannot linearize.
type NotLinearizable struct {
	*linearizability.Violation
	// Draw writes Porcupine's visualization as HTML.
	Draw func(io.Writer) error
}

func (r *registers) check() (ordered, undecided int, _ error) {
	h := r.history.ops
	slices.SortFunc(h, func(a, b linearizability.Operation) int {
		return cmp.Compare(a.Call, b.Call)
	})
	register := func(i int) string {
		if txn, ok := h[i].Request.(*pb.TxnRequest); ok {
			return string(txn.Compare[0].Key)
		}
		return string(h[i].Request.(interface{ GetKey() []byte }).GetKey())
	}
	report, v := requests.CheckPorcupine(h, register, OpTimeout)
	if v != nil {
		return 0, 0, &NotLinearizable{v, report.Visualize}
	}
	return report.Checked, report.Undecided + report.Skipped, nil
}
