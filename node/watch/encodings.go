package watch

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Encodings is a small cache of recently encoded large events. Streams that send an event at about
// the same time share its bytes, so clients that do not read cost little memory. The zero value is
// ready for use. It serves the streams of one member, and is safe for concurrent use.
type Encodings struct {
	// recent is copy-on-write, newest first. If two streams replace it at once, an entry is lost,
	// and is encoded again when needed.
	recent atomic.Pointer[[]*encoding]
}

// Bounds of the cache: the number of events, and their total size. The newest event is always kept,
// even if it alone exceeds maxCachedBytes.
var (
	maxCachedEvents = mark.NewThreshold("watch.maxCachedEvents", 1, 64)
	maxCachedBytes  = mark.NewThreshold("watch.maxCachedBytes", 1, 8<<20)
)

// These are the defaults of Options.SharedBytes, for watchers that catch up and for live ones. An
// event of at least that size gets its own response, whose bytes streams share. Live streams send
// an event at the same time, so sharing pays off at a smaller size. A stream that catches up reuses
// its memory instead.
const sharedBytesDefault, sharedBytesLiveDefault = 64 << 10, 8 << 10

// encoding is an encoded event.
type encoding struct {
	key   encodingKey
	bytes []byte
}

// encodingKey identifies an event and its variant: with or without the previous value, which a
// compaction may also have removed.
type encodingKey struct {
	revision             store.Revision
	kvBytes, prevKVBytes int
}

var markEncodingShared = mark.Rare("a watch stream reuses another stream's encoding of a large event")

// encode returns e as a response's events field of the given size. It may block on the disk.
func (en *Encodings) encode(e *mvcc.Event, prevKV bool, size int) ([]byte, error) {
	kv, prev := e.Sizes(prevKV)
	key := encodingKey{e.Revision(), kv, prev}
	for _, cached := range en.list() {
		if cached.key == key {
			markEncodingShared.Hit()
			return cached.bytes, nil
		}
	}
	if err := e.Load(prevKV); err != nil {
		return nil, err
	}
	b := appendEventField(make([]byte, 0, size), *e, prevKV)
	en.add(&encoding{key, b})
	return b, nil
}

func (en *Encodings) list() []*encoding {
	if list := en.recent.Load(); list != nil {
		return *list
	}
	return nil
}

// add prepends an encoding, and evicts the oldest ones that exceed the bounds.
func (en *Encodings) add(e *encoding) {
	list, bytes := append(make([]*encoding, 0, maxCachedEvents.Get()), e), len(e.bytes)
	for _, older := range en.list() {
		bytes += len(older.bytes)
		if bytes > maxCachedBytes.Get() || len(list) == maxCachedEvents.Get() {
			break
		}
		list = append(list, older)
	}
	en.recent.Store(&list)
}
