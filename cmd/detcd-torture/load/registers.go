package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
)

const registerClients, registerKeys = 5, 2

// registers are a few keys whose clients contend, and never retry a request. After a failed write,
// a client reads that key until it gets a response. An outage would otherwise add hundreds of
// writes of unknown outcome, among which the search cannot decide.
type registers struct{ recorder *linearizability.Recorder }

func startRegisters(p *Phase) *registers {
	r := &registers{linearizability.NewRecorder()}
	for number := range registerClients {
		name := fmt.Sprint("client ", number)
		var versions [registerKeys]int64 // the last that the client has read
		var i int                        // the key
		var writeFailed bool
		p.spawn(p.App, 10*time.Millisecond, func(ctx context.Context, c *client) error {
			if !writeFailed {
				i = c.rand.IntN(registerKeys)
			}
			key := numberedKey(p.prefix("reg"), i)
			var request proto.Message = &pb.RangeRequest{Key: key}
			if !writeFailed {
				request = c.randomRegisterRequest(key, versions[i])
			}
			short := abbreviateValues(proto.Clone(request))
			resp, err := r.recorder.Call(name, short, func() (proto.Message, error) {
				resp, err := sendKV(ctx, c.conn, request)
				if err != nil {
					return nil, err
				}
				return abbreviateValues(resp), nil
			})
			_, isRead := request.(*pb.RangeRequest)
			writeFailed = err != nil && (writeFailed || !isRead)
			if got, ok := resp.(*pb.RangeResponse); ok && len(got.Kvs) > 0 {
				versions[i] = got.Kvs[0].Version
			}
			return err
		})
	}
	return r
}

func (c *client) randomRegisterRequest(key []byte, version int64) proto.Message {
	get := &pb.RangeRequest{Key: key}
	// Every response shows the key's state. Otherwise the search may not decide which of hundreds
	// of unanswered writes took effect.
	put := &pb.PutRequest{Key: key, PrevKv: true,
		Value: newValue(c.rand, key, int(c.logUniform(minValueBytes, 5000)))}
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
	error
	// Draw writes Porcupine's visualization as HTML.
	Draw func(io.Writer) error
}

// check returns the number of successful requests, as linearized or undecided. Only a phase whose
// faults failed most requests may be undecided.
func (r *registers) check() (ordered, undecided int, _ error) {
	result := r.recorder.Recording().Check(context.Background())
	answered := result.Reads + result.Writes
	switch {
	case result.Verdict == linearizability.Passed:
		return answered, 0, nil
	case result.Verdict == linearizability.Violated:
		return 0, 0, &NotLinearizable{errors.New(result.String()), result.Visualize}
	case result.Unknown < answered:
		return 0, 0, errors.New(result.String())
	}
	return 0, answered, nil
}
