package watch

import (
	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// Encodings is a small cache of the large events that were encoded last. Streams that send such an
// event at about the same time send it from the same memory, so clients that do not read cost
// little. The zero value is ready for use. It is for the streams of one member, and any goroutine
// may use it.
type Encodings struct {
	// recent has the newest first. A list is replaced, never changed. If two streams replace it at
	// once, an entry is lost, and is encoded again when it is needed.
	recent atomic.Pointer[[]*encoding]
}

// Bounds of the cache. The newest event is kept whatever its size.
const (
	encodingsMax      = 64
	encodingsBytesMax = 8 << 20
)

// sharedBytesDefault is the size from which on an event has a response for itself, whose bytes streams
// share. Streams tell of what happens now at the same time, so it pays earlier there: sharedBytesLiveDefault.
// A stream that catches up uses its memory again instead.
const sharedBytesDefault, sharedBytesLiveDefault = 64 << 10, 8 << 10

// encoding is an event as streams send it.
type encoding struct {
	key   encodingKey
	bytes []byte
}

// encodingKey tells events apart, and the ways in which one is told: with the previous value or
// without it, which a compaction may also have taken.
type encodingKey struct {
	revision             statemachine.Revision
	kvBytes, prevKVBytes int
}

var markEncodingShared = mark.Rare("a stream sends a large event that another one has encoded")

// encode is the events field of a response with one event, of so many bytes. It may wait for the disk.
func (s *Encodings) encode(e *statemachine.Event, prevKV bool, size int) ([]byte, error) {
	kv, prev := e.Sizes(prevKV)
	key := encodingKey{e.Revision(), kv, prev}
	for _, cached := range s.list() {
		if cached.key == key {
			markEncodingShared.Hit()
			return cached.bytes, nil
		}
	}
	if err := e.Load(prevKV); err != nil {
		return nil, err
	}
	b := appendEventField(make([]byte, 0, size), *e, prevKV)
	s.add(&encoding{key, b})
	return b, nil
}

func (s *Encodings) list() []*encoding {
	if list := s.recent.Load(); list != nil {
		return *list
	}
	return nil
}

// add puts an encoding first, and drops the oldest ones that are beyond the bounds then.
func (s *Encodings) add(e *encoding) {
	list, bytes := append(make([]*encoding, 0, encodingsMax), e), len(e.bytes)
	for _, older := range s.list() {
		if bytes += len(older.bytes); bytes > encodingsBytesMax || len(list) == encodingsMax {
			break
		}
		list = append(list, older)
	}
	s.recent.Store(&list)
}
