package locks

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// fence is a successful transaction that was guarded by a key's existence.
type fence struct {
	pos            int // in the log
	key            []byte
	createRevision int64
}

// findFences returns the log's fences that wrote something, in order.
func findFences(t *observed.CommittedLog) (fences []fence) {
	createRevisions := make(map[string]int64) // of existing keys
	for pos, a := range t.Log() {
		changes := t.EventsOf(pos)
		if resp, ok := t.Response(pos).(*pb.TxnResponse); ok && resp.GetSucceeded() && len(changes) > 0 {
			for _, key := range keysRequiredToExist(a.Request.GetTxn()) {
				fences = append(fences, fence{pos: pos, key: key, createRevision: createRevisions[string(key)]})
			}
		}
		for _, e := range changes {
			key := string(e.GetKv().GetKey())
			if e.GetType() == mvccpb.Event_DELETE {
				delete(createRevisions, key)
			} else {
				createRevisions[key] = e.GetKv().GetCreateRevision()
			}
		}
	}
	return fences
}

// keysRequiredToExist returns the keys whose existence a transaction's compares require.
func keysRequiredToExist(r *pb.TxnRequest) (compared [][]byte) {
	for _, c := range r.GetCompare() {
		if c.GetTarget() != pb.Compare_CREATE || len(c.GetRangeEnd()) > 0 {
			continue
		}
		operand, result := c.GetCreateRevision(), c.GetResult()
		if operand > 0 && result == pb.Compare_EQUAL || operand == 0 && (result == pb.Compare_NOT_EQUAL || result == pb.Compare_GREATER) {
			compared = append(compared, c.GetKey())
		}
	}
	return compared
}

// isQueueKey reports whether key belongs to the named lock or election, and not to one with a
// longer name.
func isQueueKey(key, name []byte) bool {
	rest, hasPrefix := bytes.CutPrefix(key, name)
	return hasPrefix && bytes.LastIndexByte(rest, '/') == 0
}
