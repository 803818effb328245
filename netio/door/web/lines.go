package web

import (
	"sync"
	"sync/atomic"
	"unsafe"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// lineCache holds large events as JSON which watches have yet to send. However many watches are told of an event, it becomes text once, and is in memory once. The text goes with the last
// watch that sends it. The services send a large event in a response for itself.
type lineCache struct {
	recent [64]atomic.Pointer[cachedLine] // by revision
	// marshalMu is held while a large event becomes text. Watches that are told of it at the same time wait for that, instead of doing the same.
	marshalMu sync.Mutex
}

// largeLineBytes is the size from which on the value of an event is looked for.
const largeLineBytes = 64 << 10

type cachedLine struct {
	key   lineKey
	text  weak.Pointer[byte]
	bytes int
}

// lineKey tells the responses of one member apart that hold one event. A key has one value at a revision.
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

// get is a message as a line: one that is there already, or else what write makes.
func (l *lineCache) get(m proto.Message, marshal func(proto.Message) ([]byte, error)) ([]byte, error) {
	r, ok := m.(*pb.WatchResponse)
	if !ok || len(r.GetEvents()) != 1 || len(r.GetEvents()[0].GetKv().GetValue()) < largeLineBytes {
		return marshal(m)
	}
	e, h := r.GetEvents()[0], r.GetHeader()
	key := lineKey{h.GetRevision(), r.GetWatchId(), h.GetRaftTerm(), r.GetFragment(), e.GetType(), newKVKey(e.GetKv()), newKVKey(e.GetPrevKv())}
	if text := l.lookup(&key); text != nil {
		return text, nil
	}
	l.marshalMu.Lock()
	defer l.marshalMu.Unlock()
	if text := l.lookup(&key); text != nil {
		return text, nil
	}
	text, err := marshal(m)
	if err == nil {
		l.slot(&key).Store(&cachedLine{key, weak.Make(unsafe.SliceData(text)), len(text)})
	}
	return text, err
}

func (l *lineCache) slot(key *lineKey) *atomic.Pointer[cachedLine] {
	return &l.recent[uint64(key.revision)%uint64(len(l.recent))]
}

// lookup is the text of an event that a watch has yet to send; nil: there is none.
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
