package watch

import (
	"cmp"
	"errors"
	"sort"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// A step has a budget of bytes. What it spends its time on besides copying events costs as much as so many bytes.
const (
	costScan     = 32 // looking at an event that may not match
	costResponse = 32 // one response of a cohort
	costRun      = 64 // looking after a cohort
)

// batch is a pack of events for one cohort: many revisions, each of them whole, encoded once for all its watchers. The next pack uses the
// memory of events and ends again, but never that of encoded.
type batch struct {
	events    []statemachine.Event
	encoded   []byte
	ends      []int // ends[i] is where the i-th event ends in encoded
	next      int64 // the first revision that was not looked at
	cost      int
	scanned   int // at how many events
	revisions int // about how many the events are of
	// large says that the one revision before next is too large for a pack. Then there are no events.
	large bool
	// memory is what the events take when they are encoded, or would have.
	memory int
}

// batchLimits bound a pack.
type batchLimits struct {
	cost   int // checked between two revisions, so a pack may cost somewhat more
	bytes  int // an event that is larger by itself makes a larger pack
	events int // checked between two revisions, so a pack may hold somewhat more
	memory int // never exceeded
	// revisionCost is what a revision with events costs besides these: its responses.
	revisionCost int
	// shared, if not nil, has the events from so many bytes on.
	shared         *Encodings
	sharedMinBytes int
	inMemoryOnly   bool // no value may come from the disk
}

// inMemoryCostMax ends a brief step within a revision, whether or not its events match.
const inMemoryCostMax = 4 * inMemoryBytes

// errNotInMemory says that a value would have to come from the disk, or that a revision is large.
var errNotInMemory = errors.New("a value is not in memory")

// splitsBatch says that a revision does not go into a pack with those before it. These have so many events and bytes; size is that of all.
func (l *batchLimits) splitsBatch(priorEvents, priorBytes, eventBytes, totalBytes int) bool {
	if priorEvents == 0 {
		return false
	}
	return totalBytes > min(l.bytes, l.memory) || l.shared != nil && (eventBytes >= l.sharedMinBytes || priorEvents == 1 && priorBytes >= l.sharedMinBytes)
}

var markBatchFull = mark.New("a revision does not fit into a response with those before it")

// fill fills the batch with the cohort's events in [from, until], within the limits: at least one
// whole revision, unless that is large. It may wait
// for the disk; its error is that of a value which can't be read.
func (b *batch) fill(events statemachine.EventIterator, c *cohort, from, until int64, limits batchLimits) (err error) {
	b.events, b.ends, b.encoded = b.events[:0], b.ends[:0], nil
	b.next, b.cost, b.scanned, b.revisions, b.large = until+1, 0, 0, 0, false
	size, last := 0, from-1
	priorEvents, priorBytes := 0, 0 // the events of the revisions before last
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
		if limits.inMemoryOnly && b.scanned*costScan > inMemoryCostMax {
			return errNotInMemory
		}
		if !c.matches(e) {
			continue
		}
		n := sizeEventField(e, c.options.has(withPrevKV))
		if size += n; limits.splitsBatch(priorEvents, priorBytes, n, size) {
			// This revision begins the next pack.
			markBatchFull.Hit()
			clear(b.events[priorEvents:])
			b.events, size, b.next = b.events[:priorEvents], priorBytes, rev
			break
		}
		if b.cost += n; len(b.events) == priorEvents {
			b.cost += limits.revisionCost
			b.revisions++
		}
		if len(b.events) > 0 && size > limits.bytes { // all are of this revision
			b.clearEvents()
			b.next, b.large = rev+1, true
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
	case !b.large && size > limits.memory: // all are of one revision
		err = errMemoryLimit
	case len(b.events) == 1 && limits.shared != nil && size >= limits.sharedMinBytes:
		b.encoded, err = limits.shared.encode(&b.events[0], prevKV, size)
		b.ends = append(b.ends, size)
	case len(b.events) > 0:
		err = b.encode(make([]byte, 0, size), prevKV)
	}
	return err
}

// encode appends the events to memory that is large enough.
// It goes on after a value that can't be read, so that the member hears of all.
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

// clearEvents lets go of the events, so that scratch keeps no versions alive.
func (b *batch) clearEvents() {
	clear(b.events)
	b.events, b.encoded = b.events[:0], nil
}

// scratchEvents is for how many events a stream keeps scratch memory between steps. That saves live
// streams an allocation per step, and fits into the memory that a stream is charged.
const scratchEvents = 128

// shrink frees the scratch memory of a large step: the stream may now be idle for ever.
func (b *batch) shrink() {
	if cap(b.events) > scratchEvents {
		*b = batch{}
	}
}

// indexOf is the index of the first event at or after a revision.
func (b *batch) indexOf(next int64) int {
	if len(b.events) == 0 || b.events[0].Revision().Main >= next {
		return 0
	}
	return sort.Search(len(b.events), func(i int) bool { return b.events[i].Revision().Main >= next })
}

// bytes are the encoded events [from, to).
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

// fragmentEnd returns where the longest run of events ends that begins with the event from and fits into so many bytes. The run holds at least
// one event.
func (b *batch) fragmentEnd(from, bytesMax int) (to int) {
	begin := 0
	if from > 0 {
		begin = b.ends[from-1]
	}
	n := sort.Search(len(b.ends)-from, func(i int) bool { return b.ends[from+i]-begin > bytesMax })
	return from + max(n, 1)
}

// eventSize is the size of an encoded mvccpb.Event, from those of its two key-values.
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

func sizeEventField(e statemachine.Event, prevKV bool) int {
	kv, prev := e.Sizes(prevKV)
	return pbfield.MessageSize(eventSize(kv, prev, e.Deleted()))
}

// appendEventField appends an `events` field of a WatchResponse: an mvccpb.Event{type, kv, prev_kv},
// where PUT, being 0, is left out. The event must be loaded.
func appendEventField(dst []byte, e statemachine.Event, prevKV bool) []byte {
	kv, deleted := e.EncodedKV(), e.Deleted()
	var prev []byte
	if prevKV {
		prev = e.EncodedPrevKV()
	}
	dst = pbfield.BeginMessage(dst, fieldEvents, eventSize(len(kv), len(prev), deleted))
	dst = pbfield.AppendBool(dst, fieldEventType, deleted)
	dst = pbfield.AppendMessage(dst, fieldEventKV, kv)
	if prev != nil {
		dst = pbfield.AppendMessage(dst, fieldEventPrevKV, prev)
	}
	return dst
}
