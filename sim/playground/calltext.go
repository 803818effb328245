package playground

import (
	"bytes"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
)

// callText describes a request, response or event without the API's field names.
func callText(m proto.Message) string {
	switch r := m.(type) {
	case *pb.PutResponse:
		return fmt.Sprintf("OK, at revision %d", r.GetHeader().GetRevision())
	case *pb.RangeRequest:
		return rangeRequestText(r)
	case *pb.RangeResponse:
		return rangeResponseText(r)
	case *pb.DeleteRangeRequest:
		return "delete " + keysText(r.GetKey(), r.GetRangeEnd())
	case *pb.DeleteRangeResponse:
		return fmt.Sprintf("%d deleted, at revision %d", r.GetDeleted(), r.GetHeader().GetRevision())
	case *pb.TxnResponse:
		if r.GetSucceeded() {
			return "compare succeeded"
		}
		return "compare failed"
	case *mvccpb.KeyValue:
		if len(r.GetValue()) == 0 {
			return observed.FormatKey(r.GetKey())
		}
		return observed.FormatKey(r.GetKey()) + "=" + observed.FormatValue(
			r.GetValue())
	case *mvccpb.Event:
		if r.GetType() == mvccpb.DELETE {
			return callText(r.GetKv()) + " deleted"
		}
		return callText(r.GetKv())
	case *pb.LeaseGrantRequest:
		return fmt.Sprintf("grant a lease of %d s", r.GetTTL())
	case *pb.LeaseGrantResponse:
		return fmt.Sprintf("lease %x", r.GetID())
	case *pb.LeaseKeepAliveRequest:
		return fmt.Sprintf("renew lease %x", r.GetID())
	case *pb.LeaseKeepAliveResponse:
		return fmt.Sprintf("%d s from now", r.GetTTL())
	case *v3lockpb.LockRequest:
		return "lock " + observed.FormatKey(r.GetName())
	case *v3lockpb.LockResponse:
		return "held, by the key " + observed.FormatKey(r.GetKey())
	case *pb.MemberListRequest:
		return "list the members"
	case *pb.MemberListResponse:
		return fmt.Sprintf("%d members", len(r.GetMembers()))
	case *pb.MemberAddRequest:
		return "add a member"
	case *pb.MemberPromoteRequest:
		return fmt.Sprintf("promote member %x", r.GetID())
	case *pb.MemberRemoveRequest:
		return fmt.Sprintf("remove member %x", r.GetID())
	case *pb.SnapshotRequest:
		return "save a backup"
	case *pb.SnapshotResponse:
		return fmt.Sprintf("a backup of %d bytes", len(r.GetBlob()))
	case *pb.CompactionResponse, *pb.LeaseRevokeResponse,
		*pb.MemberAddResponse, *pb.MemberPromoteResponse, *pb.MemberRemoveResponse:
		return "OK"
	}
	return observed.FormatMessage(m)
}

func rangeRequestText(r *pb.RangeRequest) string {
	text := "get " + keysText(r.GetKey(), r.GetRangeEnd())
	if r.GetSerializable() {
		text += ", serializable"
	}
	if r.GetRevision() != 0 {
		text += fmt.Sprintf(", as of revision %d", r.GetRevision())
	}
	return text
}

// rangeResponseText lists the keys of a response, or counts them if there are many.
func rangeResponseText(r *pb.RangeResponse) string {
	const maxListed = 3
	var found []string
	switch n := len(r.GetKvs()); {
	case r.GetCount() == 0:
		found = []string{"no key"}
	case n > maxListed || int64(n) != r.GetCount():
		found = []string{fmt.Sprintf("%d found", r.GetCount())}
	default:
		for _, kv := range r.GetKvs() {
			found = append(found, callText(kv))
		}
	}
	return fmt.Sprintf("%s, at revision %d", strings.Join(found, ", "), r.GetHeader().GetRevision())
}

// keysText formats a key range, and a prefix as orders/*.
func keysText(key, end []byte) string {
	last := len(key) - 1
	if last >= 0 && len(end) == len(key) && bytes.HasPrefix(end, key[:last]) &&
		int(end[last]) == int(key[last])+1 {
		return observed.FormatKey(key) + "*"
	}
	return observed.FormatRange(key, end)
}

func describeReply(a client.Answer) (class, text string) {
	if a.Err == nil {
		return "ok", callText(a.Response)
	}
	text = status.Convert(a.Err).Message()
	if a.Certain {
		return "refused", text
	}
	return "unknown", text
}
