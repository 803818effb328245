package live

import (
	"bytes"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
)

// The timeline never shows an auth request's fields.

// maxQuoted bounds the bytes of a key or value that are shown.
const maxQuoted = 40

func quote(b []byte) string {
	if len(b) > maxQuoted {
		return fmt.Sprintf("%q…", b[:maxQuoted])
	}
	return fmt.Sprintf("%q", b)
}

func describeRange(key, end []byte) string {
	last := len(key) - 1
	switch {
	case len(end) == 0:
		return quote(key)
	case len(end) == len(key) && bytes.HasPrefix(end, key[:last]) && end[last] == key[last]+1:
		return "prefix " + quote(key)
	}
	return quote(key) + ".." + quote(end)
}

func describeArguments(m proto.Message) string {
	switch r := m.(type) {
	case *pb.RangeRequest:
		return describeRange(r.Key, r.RangeEnd)
	case *pb.DeleteRangeRequest:
		return describeRange(r.Key, r.RangeEnd)
	case *pb.PutRequest:
		if r.Lease != 0 {
			return fmt.Sprintf("%s=%s, lease %x", quote(r.Key), quote(r.Value), r.Lease)
		}
		return quote(r.Key) + "=" + quote(r.Value)
	case *pb.LeaseRevokeRequest:
		return fmt.Sprintf("%x", r.ID)
	case *pb.TxnRequest:
		return describeTxn(r)
	}
	return ""
}

// describeTxn shows the first comparison and the first operation.
func describeTxn(r *pb.TxnRequest) string {
	var parts []string
	if len(r.Compare) > 0 {
		c := r.Compare[0]
		parts = append(parts, "if", strings.ToLower(c.Target.String())+"("+quote(c.Key)+")")
	}
	if len(r.Success) > 0 {
		switch op := r.Success[0].Request.(type) {
		case *pb.RequestOp_RequestPut:
			parts = append(parts, "put", describeArguments(op.RequestPut))
		case *pb.RequestOp_RequestRange:
			parts = append(parts, "get", describeArguments(op.RequestRange))
		case *pb.RequestOp_RequestDeleteRange:
			parts = append(parts, "delete", describeArguments(op.RequestDeleteRange))
		}
	}
	if len(r.Compare) > 1 || len(r.Success) > 1 {
		parts = append(parts, "…")
	}
	return strings.Join(parts, " ")
}

func (l *link) describe(format string, args ...any) string {
	return fmt.Sprintf("%s at %s: %s",
		l.host.name, l.session.conn.member.Name, fmt.Sprintf(format, args...))
}

func (l *link) event(kind EventKind, format string, args ...any) Event {
	return Event{Kind: kind, Text: l.describe(format, args...), Host: l.host.name, Key: l.key,
		Unacknowledged: kind == ErrorEvent && l.key != "" && l.result != ""}
}

func (l *link) emit(kind EventKind, format string, args ...any) {
	l.host.cluster.observe(l.event(kind, format, args...))
}

// emitOnDelivery is emit for a response. See toClient.
func (l *link) emitOnDelivery(kind EventKind, format string, args ...any) {
	l.receipts = append(l.receipts, l.event(kind, format, args...))
}

func (l *link) observeRequest(m proto.Message) {
	switch r := m.(type) {
	case *pb.PutRequest:
		l.key = string(r.Key)
	case *pb.DeleteRangeRequest:
		l.key = string(r.Key)
	case *pb.TxnRequest:
		if len(r.Success) > 0 {
			op := r.Success[0]
			l.key = string(op.GetRequestPut().GetKey()) + string(op.GetRequestDeleteRange().GetKey())
		}
	case *pb.LeaseRevokeRequest:
		l.host.cluster.leases.forget(r.ID)
	case *pb.WatchRequest:
		if create := r.GetCreateRequest(); create != nil {
			from := "now"
			if create.StartRevision > 0 {
				from = fmt.Sprint("revision ", create.StartRevision)
			}
			l.emit(CallEvent, "Watch %s from %s", describeRange(create.Key, create.RangeEnd), from)
		}
	}
}

func (l *link) observeResponse(m any) {
	switch r := m.(type) {
	case *pb.LeaseKeepAliveResponse:
		if r.TTL <= 0 {
			l.emitOnDelivery(ErrorEvent, "LeaseKeepAlive %x: lease not found", r.ID)
		}
	case *pb.LeaseGrantResponse:
		l.host.cluster.leases.track(r.ID, l.host)
		l.result = fmt.Sprintf("lease %x, TTL %ds", r.ID, r.TTL)
	case call.RangeResponse:
		l.result = fmt.Sprintf("count %d, revision %d", r.Result.Count, r.Header.GetRevision())
	case *pb.TxnResponse:
		if !r.Succeeded {
			l.key = ""
		}
		l.result = fmt.Sprintf("succeeded=%t, revision %d", r.Succeeded, r.Header.GetRevision())
	case interface{ GetHeader() *pb.ResponseHeader }:
		l.result = fmt.Sprint("revision ", r.GetHeader().GetRevision())
	}
}

func (l *link) observeWatch(r *pb.WatchResponse) {
	switch n := len(r.Events); {
	case r.CompactRevision > 0:
		l.emitOnDelivery(ErrorEvent, "watch canceled: compacted to revision %d", r.CompactRevision)
	case r.CancelReason != "":
		l.emitOnDelivery(ErrorEvent, "watch canceled: %s", r.CancelReason)
	case n > 0:
		last, more := r.Events[n-1], ""
		if n > 1 {
			more = fmt.Sprintf(", after %d others", n-1)
		}
		l.emitOnDelivery(CallEvent, "watch event %s %s, revision %d%s",
			last.Type, quote(last.Kv.GetKey()), last.Kv.GetModRevision(), more)
		l.receipts[len(l.receipts)-1].Host = "" // the host has not acted
	}
}

func (l *link) observeEnd(err error) {
	emit := l.emitOnDelivery
	if err != nil && (l.Ended() != nil || l.session.conn.broken) {
		emit = l.emit // the client has its error from elsewhere
	}
	switch {
	case !l.method.Unary && (err == nil || l.Ended() == call.ErrClientGone):
		// The client closed its stream.
	case err == nil:
		emit(CallEvent, "%s → %s", l.summary, l.result)
	case l.result != "" && l.wrote():
		emit(ErrorEvent, "%s → %s, but %s", l.summary, l.result, status.Convert(err).Message())
	default:
		emit(ErrorEvent, "%s → %s", l.summary, status.Convert(err).Message())
	}
}
