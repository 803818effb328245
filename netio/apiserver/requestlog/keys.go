package requestlog

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxKeysBytes is the size at which a line lists no further key ranges. With maxTextBytes, it keeps
// a line below 8 KiB.
const maxKeysBytes = 4 << 10

// Operations on key ranges.
const opGet, opPut, opDelete, opCompare, opWatch = "get", "put", "delete", "compare", "watch"

// keyList encodes a request's key ranges. It lists only those that overlap the prefix, so that
// others cannot crowd them out.
type keyList struct {
	prefix []byte
	// branch is the branch of the outermost transaction that is being listed, if any.
	branch  string
	fields  fields
	omitted int64
	writes  bool
}

// add adds a range in the API's form: an empty end means one key, and a zero byte no end.
func (k *keyList) add(op string, key, end []byte) {
	k.writes = k.writes || op == opPut || op == opDelete
	if len(k.fields) >= maxKeysBytes || !overlaps(k.prefix, key, end) {
		k.omitted++
		return
	}
	f := k.fields
	if f == nil {
		f = append(make(fields, 0, 96), `,"keys":[{"op":"`...)
	} else {
		f = append(f, `,{"op":"`...)
	}
	f = append(f, op...)
	f = append(f, '"').bytes("key", key)
	if len(end) > 0 {
		f = f.bytes("end", end)
	}
	if k.branch != "" {
		f = f.text("branch", k.branch)
	}
	k.fields = append(f, '}')
}

func overlaps(prefix, key, end []byte) bool {
	if bytes.HasPrefix(key, prefix) {
		return true
	}
	unbounded := string(end) == "\x00"
	return bytes.Compare(key, prefix) < 0 && (unbounded || bytes.Compare(end, prefix) > 0)
}

// addPrefix adds all keys that begin with key.
func (k *keyList) addPrefix(op string, key []byte) {
	for i := len(key) - 1; i >= 0; i-- {
		if key[i] < 0xff {
			k.add(op, key, append(key[:i:i], key[i]+1))
			return
		}
	}
	k.add(op, key, []byte{0})
}

// addCandidates adds the keys of a lock or an election.
func (k *keyList) addCandidates(op string, name []byte) {
	k.addPrefix(op, append(slices.Clip(name), '/'))
}

// addTxn adds both branches, as both are authorized. Compares come last, as they matter least.
func (k *keyList) addTxn(r *pb.TxnRequest) {
	k.addBranch("success", r.GetSuccess())
	k.addBranch("failure", r.GetFailure())
	for _, c := range r.GetCompare() {
		k.add(opCompare, c.GetKey(), c.GetRangeEnd())
	}
}

func (k *keyList) addBranch(name string, ops []*pb.RequestOp) {
	outer := k.branch
	if outer == "" {
		k.branch = name
	}
	for _, op := range ops {
		switch op := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			k.add(opGet, op.RequestRange.GetKey(), op.RequestRange.GetRangeEnd())
		case *pb.RequestOp_RequestPut:
			k.add(opPut, op.RequestPut.GetKey(), nil)
		case *pb.RequestOp_RequestDeleteRange:
			k.add(opDelete, op.RequestDeleteRange.GetKey(), op.RequestDeleteRange.GetRangeEnd())
		case *pb.RequestOp_RequestTxn:
			k.addTxn(op.RequestTxn)
		}
	}
	k.branch = outer
}

// request ends the list.
func (k *keyList) request() request {
	if k.fields == nil {
		return request{outsidePrefix: k.omitted > 0}
	}
	f := append(k.fields, ']')
	if k.omitted > 0 {
		f = f.int("omitted-keys", k.omitted)
	}
	return request{fields: f, writes: k.writes}
}
