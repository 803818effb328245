package wire

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// decodeTxn reads a transaction of puts, deletions and reads, which is how Kubernetes writes. It returns
// false for all that is rare, such as one in another: the library is to read that. The slices of the
// message share one copy of the data.
func decodeTxn(data []byte, m *pb.TxnRequest) bool {
	usual := true
	err := fields(bytes.Clone(data), func(n protowire.Number, t protowire.Type, b []byte) int {
		one, size := protowire.ConsumeBytes(b)
		if n > 3 || t != protowire.BytesType || size < 0 {
			usual = false
			return 0
		}
		if n == 1 {
			c := &pb.Compare{}
			usual = usual && readCompare(one, c)
			m.Compare = append(m.Compare, c)
			return size
		}
		op := &pb.RequestOp{}
		usual = usual && readOp(one, op)
		if n == 2 {
			m.Success = append(m.Success, op)
		} else {
			m.Failure = append(m.Failure, op)
		}
		return size
	})
	return usual && err == nil
}

// encodePuts writes the answer to a transaction that has only put, without prev_kv. It returns nil
// for any other.
func encodePuts(m *pb.TxnResponse) mem.BufferSlice {
	const succeeded, responses, responsePut = 2, 3, 2 // numbers of fields
	for _, op := range m.GetResponses() {
		if put := op.GetResponsePut(); put.GetHeader() == nil || put.PrevKv != nil {
			return nil
		}
	}
	b := make([]byte, 0, headerMax+2+len(m.GetResponses())*(4+headerMax))
	if h := m.GetHeader(); h != nil {
		b = HeaderOf(h).append(b)
	}
	if m.GetSucceeded() {
		b = appendVarint(b, succeeded, 1)
	}
	for _, op := range m.GetResponses() {
		b = append(b, responses<<3|byte(protowire.BytesType), 0, responsePut<<3|byte(protowire.BytesType), 0)
		start := len(b)
		b = HeaderOf(op.GetResponsePut().Header).append(b)
		b[start-3], b[start-1] = byte(len(b)-start+2), byte(len(b)-start) // both are below 128
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}
}

func readCompare(data []byte, c *pb.Compare) bool {
	usual := true
	err := fields(data, func(n protowire.Number, t protowire.Type, b []byte) (size int) {
		if t == protowire.BytesType {
			var v []byte
			v, size = protowire.ConsumeBytes(b)
			v = v[:len(v):len(v)]
			switch {
			case n == 3:
				c.Key = v
			case n == 7 && c.TargetUnion == nil:
				c.TargetUnion = &pb.Compare_Value{Value: v}
			case n == 64:
				c.RangeEnd = v
			default:
				usual = false
			}
			return size
		}
		if t != protowire.VarintType || n > 3 && c.TargetUnion != nil {
			usual = false
			return 0
		}
		var v uint64
		v, size = protowire.ConsumeVarint(b)
		switch n {
		case 1:
			c.Result = pb.Compare_CompareResult(v)
		case 2:
			c.Target = pb.Compare_CompareTarget(v)
		case 4:
			c.TargetUnion = &pb.Compare_Version{Version: int64(v)}
		case 5:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: int64(v)}
		case 6:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: int64(v)}
		case 8:
			c.TargetUnion = &pb.Compare_Lease{Lease: int64(v)}
		default:
			usual = false
		}
		return size
	})
	return usual && err == nil
}

// readOp reads an operation of a transaction that has one request.
func readOp(data []byte, op *pb.RequestOp) bool {
	n, t, size := protowire.ConsumeTag(data)
	if size < 0 || t != protowire.BytesType {
		return false
	}
	one, rest := protowire.ConsumeBytes(data[size:])
	if rest < 0 || size+rest != len(data) {
		return false
	}
	var err error
	switch n {
	case 1:
		r := &pb.RangeRequest{}
		err = readRange(one, r)
		op.Request = &pb.RequestOp_RequestRange{RequestRange: r}
	case 2:
		r := &pb.PutRequest{}
		err = readPut(one, r)
		op.Request = &pb.RequestOp_RequestPut{RequestPut: r}
	default:
		return false
	}
	return err == nil
}
