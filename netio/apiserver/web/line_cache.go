package web

import (
	"sync"
	"sync/atomic"
	"unsafe"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/frontend"
)

// lineCache shares the JSON of large events between watches, so each is encoded and stored once.
// The text is weakly referenced, and is freed after the last watch has sent it. The services send
// each large event in its own response.
type lineCache struct {
	recent [64]atomic.Pointer[cachedLine] // by revision
	// marshalMu is held while a large event is encoded, so that concurrent watches wait instead of
	// repeating the work.
	marshalMu sync.Mutex
}

// largeLineBytes is the value size from which an event is cached.
const largeLineBytes = 64 << 10

type cachedLine struct {
	key   lineKey
	text  weak.Pointer[byte]
	bytes int
}

// lineKey identifies a member's single-event response. It omits the value, as a key has one value
// per revision.
type lineKey struct {
	revision, watch int64
	term            uint64
	fragment        bool
	event           mvccpb.Event_EventType
	kv, prev        kvKey
}

type kvKey struct {
	key                         string
	create, mod, version, lease int64
	bytes                       int
}

func newKVKey(kv *mvccpb.KeyValue) kvKey {
	return kvKey{string(kv.GetKey()), kv.GetCreateRevision(), kv.GetModRevision(), kv.GetVersion(), kv.GetLease(), len(kv.GetValue())}
}

// lineKeyOf returns the key of a watch response with one large event. It may decode data into m.
func lineKeyOf(data mem.BufferSlice, m proto.Message) (_ lineKey, ok bool) {
	r, ok := m.(*pb.WatchResponse)
	// Only such a response has more than two parts (watch.Response.Shared). The third is the kv.
	if !ok || len(data) <= 2 || data[2].Len() < largeLineBytes ||
		frontend.DecodeResponse(data, r) != nil {
		return lineKey{}, false
	}
	e, h := r.GetEvents()[0], r.GetHeader()
	return lineKey{
		h.GetRevision(), r.GetWatchId(), h.GetRaftTerm(), r.GetFragment(), e.GetType(),
		newKVKey(e.GetKv()), newKVKey(e.GetPrevKv()),
	}, len(e.GetKv().GetValue()) >= largeLineBytes
}

// get returns the cached line of an event, or else calls marshal.
func (l *lineCache) get(key lineKey, marshal func() ([]byte, error)) ([]byte, error) {
	if text := l.lookup(&key); text != nil {
		return text, nil
	}
	l.marshalMu.Lock()
	defer l.marshalMu.Unlock()
	if text := l.lookup(&key); text != nil {
		return text, nil
	}
	text, err := marshal()
	if err == nil {
		l.slot(&key).Store(&cachedLine{key, weak.Make(unsafe.SliceData(text)), len(text)})
	}
	return text, err
}

func (l *lineCache) slot(key *lineKey) *atomic.Pointer[cachedLine] {
	return &l.recent[uint64(key.revision)%uint64(len(l.recent))]
}

// lookup returns the cached text of an event, or nil.
func (l *lineCache) lookup(key *lineKey) []byte {
	cached := l.slot(key).Load()
	if cached == nil || cached.key != *key {
		return nil
	}
	first := cached.text.Value()
	if first == nil {
		return nil
	}
	return unsafe.Slice(first, cached.bytes)
}
