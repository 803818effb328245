package watch

import (
	"cmp"
	"errors"
	"sort"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// A step's budget is in bytes. Work other than copying events is charged at these rates.
const (
	costScan     = 32 // scanning an event, matching or not
	costResponse = 32 // building one response
	costRun      = 64 // running a cohort
)

// batch holds whole revisions of events for one cohort, encoded once for all its watchers. The next
// batch reuses the events and ends slices, but never encoded.
type batch struct {
	events    []mvcc.Event
	encoded   []byte
	shared    [][]byte // as Response.Shared, for a batch of one large event
	ends      []int    // ends[i] is where the i-th event ends in encoded
	next      int64    // the first revision not scanned
	cost      int
	scanned   int // number of events scanned
	revisions int // approximate number of revisions in events
	// large is set if revision next-1 alone is too large for a batch. events is then empty.
	large bool
	// memory is the encoded size of the events, even if they were not encoded.
	memory int
}

// batchLimits bounds a batch.
type batchLimits struct {
	cost   int // soft limit, checked between revisions
	bytes  int // a single event may exceed it
	events int // soft limit, checked between revisions
	memory int // hard limit
	// revisionCost is the cost of the responses for each revision with matching events.
	revisionCost int
	// sharedMinBytes is the size from which an event gets its own batch, and is not copied.
	sharedMinBytes int
	inMemoryOnly   bool // forbids disk reads
}

// inMemoryCostMax bounds the scanning of an InMemory step, even within a revision.
var inMemoryCostMax = mark.NewThreshold("watch.inMemoryCostMax", 32, 4*inMemoryBytes)

// errNotInMemory means that a batch needs a disk read, or is too large for an InMemory step.
var errNotInMemory = errors.New("a value is not in memory")

// splitsBatch reports whether the current revision must start a new batch. The prior arguments
// describe the batch's earlier revisions; totalBytes includes them and the current event.
func (l *batchLimits) splitsBatch(priorEvents, priorBytes, eventBytes, totalBytes int) bool {
	if priorEvents == 0 {
		return false
	}
	return totalBytes > min(l.bytes, l.memory) || eventBytes >= l.sharedMinBytes ||
		priorEvents == 1 && priorBytes >= l.sharedMinBytes
}

var markBatchFull = mark.New("a revision does not fit into the current watch response")

// fill collects and encodes the cohort's events in [from, until], within the limits. It takes at
// least one whole revision, unless that revision is large. It may block on the disk, and fails if a
// value is unreadable.
func (b *batch) fill(events mvcc.EventIterator, c *cohort, from, until int64, limits batchLimits) (err error) {
	b.events = b.events[:0]
	b.ends = b.ends[:0]
	b.encoded = nil
	b.shared = nil
	b.next = until + 1
	b.cost = 0
	b.scanned = 0
	b.revisions = 0
	b.large = false
	size, last := 0, from-1
	priorEvents, priorBytes := 0, 0 // the events of revisions before last
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		rev := e.Revision().Main
		if rev > until {
			break
		}
		if rev != last {
			if b.cost >= limits.cost || len(b.events) >= limits.events {
				b.next = rev
				break
			}
			last, priorEvents, priorBytes = rev, len(b.events), size
		}
		b.scanned++
		b.cost += costScan
		if limits.inMemoryOnly && b.scanned*costScan > inMemoryCostMax.Get() {
			return errNotInMemory
		}
		if !c.matches(e) {
			continue
		}
		n := sizeEventField(e, c.options.has(withPrevKV))
		size += n
		if limits.splitsBatch(priorEvents, priorBytes, n, size) {
			// This revision starts the next batch.
			markBatchFull.Hit()
			clear(b.events[priorEvents:])
			b.events = b.events[:priorEvents]
			size = priorBytes
			b.next = rev
			break
		}
		b.cost += n
		if len(b.events) == priorEvents {
			b.cost += limits.revisionCost
			b.revisions++
		}
		if len(b.events) > 0 && size > limits.bytes { // all events belong to this revision
			b.clearEvents()
			b.next = rev + 1
			b.large = true
			break
		}
		b.events = append(b.events, e)
		if limits.inMemoryOnly && (size > limits.memory || e.InFile(c.options.has(withPrevKV))) {
			return errNotInMemory
		}
	}
	b.memory = size
	switch prevKV := c.options.has(withPrevKV); {
	case b.large && limits.inMemoryOnly:
		err = errNotInMemory
	case !b.large && size > limits.memory: // all events belong to one revision
		err = errMemoryLimit
	case len(b.events) == 1 && size >= limits.sharedMinBytes:
		err = b.share(prevKV)
	case len(b.events) > 0:
		err = b.encode(make([]byte, 0, size), prevKV)
	}
	return err
}

// encode encodes the events into buf, which must be large enough. It continues after an unreadable
// value, so that every damaged value is reported to the member.
func (b *batch) encode(buf []byte, prevKV bool) (err error) {
	b.encoded = buf[:0]
	for i := range b.events {
		e := &b.events[i]
		if err = cmp.Or(err, e.Load(prevKV)); err == nil {
			b.encoded = appendEventField(b.encoded, *e, prevKV)
			b.ends = append(b.ends, len(b.encoded))
		}
		e.Unload()
	}
	return err
}

// sharedBytesDefault is the default of Options.SharedBytes. Copying an event of this size costs
// more than a response of its own.
const sharedBytesDefault = 8 << 10

// sharedBytesAfterSeek replaces it in a catch-up that finds its events by key. Each batch repeats
// that search, which may visit thousands of versions, and so costs far more than a copy.
const sharedBytesAfterSeek = 64 << 10

// maxEventHeadBytes bounds the tags, lengths and type of an encoded event.
const maxEventHeadBytes = 24

var markEventShared = mark.New("a large event is sent from the store's own memory")

// share encodes the batch's only event around its stored key-values, without copying them. All
// streams then send the same memory, so clients that do not read cost little.
func (b *batch) share(prevKV bool) error {
	e := &b.events[0]
	if err := e.Load(prevKV); err != nil {
		return err
	}
	markEventShared.Hit()
	kv, prev := encodedKVs(*e, prevKV)
	b.encoded = appendEventHead(make([]byte, 0, maxEventHeadBytes), kv, prev, e.Deleted())
	b.ends = append(b.ends, len(b.encoded))
	b.shared = [][]byte{kv}
	if prev != nil {
		spare := b.encoded[len(b.encoded):]
		b.shared = [][]byte{kv, pbfield.BeginMessage(spare, fieldEventPrevKV, len(prev)), prev}
	}
	return nil
}

// clearEvents drops the events, so that the scratch slice keeps no versions alive.
func (b *batch) clearEvents() {
	clear(b.events)
	b.events = b.events[:0]
	b.encoded = nil
	b.shared = nil
}

// scratchEvents is the largest event capacity that a stream keeps between steps. It saves live
// streams an allocation per step, and fits into the memory that a stream is charged.
var scratchEvents = mark.NewThreshold("watch.scratchEvents", 1, 128)

// shrink frees the scratch memory of a large step, as the stream may now stay idle.
func (b *batch) shrink() {
	if cap(b.events) > scratchEvents.Get() {
		*b = batch{}
	}
}

// indexOf returns the index of the first event at or after revision next.
func (b *batch) indexOf(next int64) int {
	if len(b.events) == 0 || b.events[0].Revision().Main >= next {
		return 0
	}
	return sort.Search(len(b.events), func(i int) bool { return b.events[i].Revision().Main >= next })
}

// bytes returns the encoded events [from, to).
func (b *batch) bytes(from, to int) []byte {
	begin, end := 0, 0
	if from > 0 {
		begin = b.ends[from-1]
	}
	if to > 0 {
		end = b.ends[to-1]
	}
	return b.encoded[begin:end:end]
}

// fragmentEnd returns the end of the longest run of events that starts at from and fits into
// bytesMax. The run has at least one event.
func (b *batch) fragmentEnd(from, bytesMax int) (to int) {
	begin := 0
	if from > 0 {
		begin = b.ends[from-1]
	}
	n := sort.Search(len(b.ends)-from, func(i int) bool { return b.ends[from+i]-begin > bytesMax })
	return from + max(n, 1)
}

// eventSize returns the size of an encoded mvccpb.Event, given the sizes of its key-values.
func eventSize(kv, prev int, deleted bool) int {
	size := pbfield.MessageSize(kv)
	if deleted {
		size += pbfield.IntSize(1)
	}
	if prev > 0 {
		size += pbfield.MessageSize(prev)
	}
	return size
}

func sizeEventField(e mvcc.Event, prevKV bool) int {
	kv, prev := e.Sizes(prevKV)
	return pbfield.MessageSize(eventSize(kv, prev, e.Deleted()))
}

// appendEventField appends an `events` field of a WatchResponse: an mvccpb.Event{type, kv,
// prev_kv}. The type PUT is 0, and is omitted. The event must be loaded.
func appendEventField(dst []byte, e mvcc.Event, prevKV bool) []byte {
	kv, prev := encodedKVs(e, prevKV)
	dst = append(appendEventHead(dst, kv, prev, e.Deleted()), kv...)
	if prev != nil {
		dst = pbfield.AppendMessage(dst, fieldEventPrevKV, prev)
	}
	return dst
}

// encodedKVs returns the kv of a loaded event, and its prev_kv if that is wanted and exists.
func encodedKVs(e mvcc.Event, prevKV bool) (kv, prev []byte) {
	if prevKV {
		prev = e.EncodedPrevKV()
	}
	return e.EncodedKV(), prev
}

// appendEventHead appends what precedes kv in an `events` field.
func appendEventHead(dst, kv, prev []byte, deleted bool) []byte {
	dst = pbfield.BeginMessage(dst, fieldEvents, eventSize(len(kv), len(prev), deleted))
	dst = pbfield.AppendBool(dst, fieldEventType, deleted)
	return pbfield.BeginMessage(dst, fieldEventKV, len(kv))
}
