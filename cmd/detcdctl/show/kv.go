package show

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Get shows a range response.
func Get(r *pb.RangeResponse) Printable {
	return Printable{
		message: r,
		simple:  func(w *simpleWriter) { w.keyValues(r.GetKvs()) },
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, kv := range r.GetKvs() {
				w.keyValue("", kv)
			}
			w.value("More", r.GetMore())
			w.value("Count", r.GetCount())
		},
	}
}

// Put shows a put response.
func Put(r *pb.PutResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			w.line("OK")
			if r.GetPrevKv() != nil {
				w.keyValue(r.GetPrevKv())
			}
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			if r.GetPrevKv() != nil {
				w.keyValue("Prev", r.GetPrevKv())
			}
		},
	}
}

// Delete shows a delete response.
func Delete(r *pb.DeleteRangeResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			w.line(r.GetDeleted())
			w.keyValues(r.GetPrevKvs())
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.value("Deleted", r.GetDeleted())
			for _, kv := range r.GetPrevKvs() {
				w.keyValue("Prev", kv)
			}
		},
	}
}

// Txn shows a transaction's response.
func Txn(r *pb.TxnResponse) Printable {
	return Printable{
		message: r,
		value:   newTxnJSON(r),
		simple: func(w *simpleWriter) {
			if r.GetSucceeded() {
				w.line("SUCCESS")
			} else {
				w.line("FAILURE")
			}
			for _, op := range r.GetResponses() {
				w.line()
				responseOpAnswer(op).simple(w)
			}
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.value("Succeeded", r.GetSucceeded())
			for _, op := range r.GetResponses() {
				responseOpAnswer(op).fields(w)
			}
		},
	}
}

func responseOpAnswer(op *pb.ResponseOp) Printable {
	switch r := op.GetResponse().(type) {
	case *pb.ResponseOp_ResponseRange:
		return Get(r.ResponseRange)
	case *pb.ResponseOp_ResponsePut:
		return Put(r.ResponsePut)
	case *pb.ResponseOp_ResponseDeleteRange:
		return Delete(r.ResponseDeleteRange)
	case *pb.ResponseOp_ResponseTxn:
		return Txn(r.ResponseTxn)
	}
	return Printable{ // from a newer API version
		simple: func(w *simpleWriter) { w.line("unexpected response", op) },
		fields: func(w *fieldsWriter) { w.quoted("Unknown", []byte(fmt.Sprint(op))) },
	}
}

// A transaction's JSON names the oneof "Response", as encoding/json did with older versions of the
// API's Go types.
type (
	txnJSON struct {
		Header    *pb.ResponseHeader `json:"header,omitempty"`
		Succeeded bool               `json:"succeeded,omitempty"`
		Responses []responseOpJSON   `json:"responses,omitempty"`
	}
	responseOpJSON struct {
		Response responseOneofJSON `json:"Response"`
	}
	responseOneofJSON struct {
		Range  *pb.RangeResponse       `json:"response_range,omitempty"`
		Put    *pb.PutResponse         `json:"response_put,omitempty"`
		Delete *pb.DeleteRangeResponse `json:"response_delete_range,omitempty"`
		Txn    *txnJSON                `json:"response_txn,omitempty"`
	}
)

func newTxnJSON(r *pb.TxnResponse) *txnJSON {
	out := &txnJSON{Header: r.GetHeader(), Succeeded: r.GetSucceeded()}
	for _, op := range r.GetResponses() {
		oneof := responseOneofJSON{Range: op.GetResponseRange(), Put: op.GetResponsePut(), Delete: op.GetResponseDeleteRange()}
		if nested := op.GetResponseTxn(); nested != nil {
			oneof.Txn = newTxnJSON(nested)
		}
		out.Responses = append(out.Responses, responseOpJSON{oneof})
	}
	return out
}

// watchJSON is the JSON form of a watch response, with the field names of clientv3.
type watchJSON struct {
	Header            *pb.ResponseHeader
	Events            []*mvccpb.Event
	CompactRevision   int64
	Canceled, Created bool
	CancelReason      string
}

// Watch shows one watch response.
func Watch(r *pb.WatchResponse) Printable {
	return Printable{
		value: watchJSON{r.GetHeader(), r.GetEvents(), r.GetCompactRevision(), r.GetCanceled(), r.GetCreated(), r.GetCancelReason()},
		message: &pb.WatchResponse{ // etcdctl omits CancelReason
			Header: r.GetHeader(), Events: r.GetEvents(), CompactRevision: r.GetCompactRevision(), Canceled: r.GetCanceled(), Created: r.GetCreated(),
		},
		simple: func(w *simpleWriter) {
			for _, e := range r.GetEvents() {
				w.line(e.GetType())
				if e.GetPrevKv() != nil {
					w.keyValue(e.GetPrevKv())
				}
				w.keyValue(e.GetKv())
			}
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, e := range r.GetEvents() {
				w.value("Type", e.GetType())
				if e.GetPrevKv() != nil {
					w.keyValue("Prev", e.GetPrevKv())
				}
				w.keyValue("", e.GetKv())
			}
		},
	}
}
