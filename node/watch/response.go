package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// EveryWatch is the watch id of a stream-wide progress response, and of the response to a rejected
// create request.
const EveryWatch = -1

// Response is one response on a stream. Responses are sent in the order in which Step returns them.
type Response struct {
	WatchID int64
	// Revision is the header's revision. In event and progress responses, the watcher has now been
	// sent all events up to it (with fragments, after the last one). It is 0 in a cancellation due
	// to compaction. Otherwise it is the revision of the view that was read.
	Revision        int64
	Created         bool
	Canceled        bool
	Fragment        bool // the events continue in the next response
	CompactRevision int64
	CancelReason    string
	Events          []byte // the encoded `events` fields; shared between watchers, and read-only
	// Shared, if not nil, continues Events, which then only begins one large event: its kv, and then
	// perhaps the tag and length of its prev_kv, and that. The key-values are the store's own.
	Shared     [][]byte
	EventCount int
	// Large, if not nil, replaces Events; Fragment then means that the events are sent in
	// fragments. Send such a response with Messages or Large.Pieces. An InMemory step returns none.
	Large *Large
}

// Field numbers of etcdserverpb.WatchResponse and mvccpb.Event.
const (
	fieldHeader          = 1
	fieldWatchID         = 2
	fieldCreated         = 3
	fieldCanceled        = 4
	fieldCompactRevision = 5
	fieldCancelReason    = 6
	fieldFragment        = 7
	fieldEvents          = 11

	fieldEventType   = 1
	fieldEventKV     = 2
	fieldEventPrevKV = 3
)

// responseOverheadBytes bounds the size of a response without its events: a header of four numbers,
// a watch id and a flag.
const responseOverheadBytes = 64

// Append appends the encoded etcdserverpb.WatchResponse. header is an encoded ResponseHeader, whose
// revision should be r.Revision.
func (r *Response) Append(dst []byte, header []byte) []byte {
	dst = pbfield.AppendMessage(dst, fieldHeader, header)
	dst = pbfield.AppendInt(dst, fieldWatchID, r.WatchID)
	dst = pbfield.AppendBool(dst, fieldCreated, r.Created)
	dst = pbfield.AppendBool(dst, fieldCanceled, r.Canceled)
	dst = pbfield.AppendInt(dst, fieldCompactRevision, r.CompactRevision)
	dst = pbfield.AppendBytes(dst, fieldCancelReason, []byte(r.CancelReason))
	dst = pbfield.AppendBool(dst, fieldFragment, r.Fragment)
	return r.appendEvents(dst)
}

func (r *Response) appendEvents(dst []byte) []byte {
	dst = append(dst, r.Events...)
	for _, part := range r.Shared {
		dst = append(dst, part...)
	}
	return dst
}

// EventBytes returns the size of the encoded events, unless they are Large.
func (r *Response) EventBytes() int {
	bytes := len(r.Events)
	for _, part := range r.Shared {
		bytes += len(part)
	}
	return bytes
}

// Message returns r as a protobuf message with header h. It sets h.Revision.
func (r *Response) Message(h *pb.ResponseHeader) *pb.WatchResponse {
	m := &pb.WatchResponse{}
	if err := proto.Unmarshal(r.appendEvents(nil), m); err != nil {
		panic("watch: events do not decode: " + err.Error())
	}
	if h != nil {
		h.Revision = r.Revision
	}
	m.Header = h
	m.WatchId = r.WatchID
	m.Created = r.Created
	m.Canceled = r.Canceled
	m.CompactRevision = r.CompactRevision
	m.CancelReason = r.CancelReason
	m.Fragment = r.Fragment
	return m
}
