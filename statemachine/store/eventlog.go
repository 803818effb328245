package store

import (
	"sort"

	"github.com/detcd/detcd/internal/mark"
)

// eventsPerChunk is the number of events in one allocation. With inlineBlocksPerChunk and Go's
// allocation header, a chunk fills a size class.
const (
	eventsPerChunk       = 256
	inlineBlocksPerChunk = 28
)

// eventChunk holds the version pointers of eventsPerChunk events. Most are consecutive in a few
// blocks, so an event stores a word offset and an index into blocks: three bytes instead of eight.
//
// Readers access published events while the writer appends. An event's fields are written once,
// before it is published.
type eventChunk struct {
	offsets      [eventsPerChunk]uint16
	blockIndexes [eventsPerChunk]uint8
	blocks       [inlineBlocksPerChunk]uint32
	overflow     *[eventsPerChunk - inlineBlocksPerChunk]uint32 // further blocks, or nil
}

const _ = uint16(maxBlockWords - 1) // offsets fit; a version with its own block is at offset 0

func (c *eventChunk) block(n uint8) *uint32 {
	if int(n) < len(c.blocks) {
		return &c.blocks[n]
	}
	return &c.overflow[int(n)-len(c.blocks)]
}

func (c *eventChunk) at(i int64) versionPtr {
	return versionPtr(*c.block(c.blockIndexes[i]))<<32 | versionPtr(c.offsets[i])
}

// set stores the pointer of event i. Events must be set in order.
func (c *eventChunk) set(i int64, p versionPtr) {
	n := uint8(0)
	if i > 0 {
		if n = c.blockIndexes[i-1]; *c.block(n) != p.block() {
			n++
		}
	}
	if int(n) == len(c.blocks) && c.overflow == nil {
		c.overflow = new([eventsPerChunk - inlineBlocksPerChunk]uint32)
	}
	if i == 0 || n != c.blockIndexes[i-1] {
		*c.block(n) = p.block()
	}
	c.offsets[i], c.blockIndexes[i] = uint16(p), n
}

// Log is the event log: all readable changes in revision order. Positions count events since the
// store was created, so they are stable. A Log with only its store set is empty.
//
// A copy of the struct is an immutable view up to the copy's end. The writer only appends after the
// end of all copies, and drops before the beginning of all copies in use.
type Log struct {
	store    *Store
	chunks   []*eventChunk
	base     int64 // position of the first event of chunks[0]; a multiple of eventsPerChunk
	retained int64 // the first position that no compaction has dropped
	begin    int64 // the first readable position, at the compact revision
	end      int64 // one past the newest
	// droppedChunks counts the elements of the backing array before chunks[0].
	droppedChunks int
}

// Log returns the live event log. A view takes a copy.
func (s *Store) Log() *Log { return &s.log }

// Begin returns the position of the first readable event.
func (l *Log) Begin() int64 { return l.begin }

// End returns the position after the newest event.
func (l *Log) End() int64 { return l.end }

// Held returns the position of the oldest event still in memory, which may be compacted.
func (l *Log) Held() int64 { return l.retained }

// BeginAt hides the events before a main revision from later copies of the log.
func (l *Log) BeginAt(main int64) { l.begin = l.Find(main) }

// At returns the event at a position.
func (l *Log) At(pos int64) *Version { return l.store.version(l.ptrAt(pos)) }

func (l *Log) ptrAt(pos int64) versionPtr {
	i := pos - l.base
	return l.chunks[i/eventsPerChunk].at(i % eventsPerChunk)
}

func (l *Log) append(p versionPtr) {
	i := l.end - l.base
	if i/eventsPerChunk == int64(len(l.chunks)) {
		l.chunks = append(l.chunks, new(eventChunk))
	}
	l.chunks[i/eventsPerChunk].set(i%eventsPerChunk, p)
	l.end++
}

// Find returns the first readable position whose main revision is at least main.
func (l *Log) Find(main int64) int64 {
	// Watchers usually want the last few events. Each probe further back is a cache miss.
	const recentEvents = 16
	from := l.end - recentEvents
	if from < l.begin || l.At(from).Main() >= main {
		from = l.begin
	}
	n := sort.Search(int(l.end-from), func(i int) bool { return l.At(from+int64(i)).Main() >= main })
	return from + int64(n)
}

var markChunkDropped = mark.Rare("a compaction drops a whole chunk of the event log")

// drop drops the oldest retained event, at pos, and its chunk if that is then empty.
func (l *Log) drop(pos int64) {
	l.retained++
	if i := pos - l.base; i%eventsPerChunk == eventsPerChunk-1 {
		markChunkDropped.Hit()
		// Older copies share the backing array, so dropped elements cannot be cleared, and keep
		// their chunks alive. Reallocate once most elements are dropped.
		l.chunks = l.chunks[1:]
		l.base += eventsPerChunk
		l.droppedChunks++
		if l.droppedChunks > len(l.chunks) {
			l.chunks = append(make([]*eventChunk, 0, len(l.chunks)+4), l.chunks...)
			l.droppedChunks = 0
		}
	}
}
