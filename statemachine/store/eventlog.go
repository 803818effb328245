package store

import (
	"sort"

	"github.com/detcd/detcd/mark"
)

// eventsPerChunk is how many events share one allocation of the log. With inlineBlocksPerChunk, and the word that Go
// adds, that has the size of one of Go's classes.
const (
	eventsPerChunk       = 256
	inlineBlocksPerChunk = 28
)

// eventChunk has the places of eventsPerChunk events. Most of them lie one after the other in a few
// blocks. So an event has the word in its block, and a number that says which of blocks that is: three
// bytes, and not eight.
//
// Others read the events that are there while the machine appends the next ones. So what belongs to
// an event is written before that is published, and never again.
type eventChunk struct {
	offsets      [eventsPerChunk]uint16
	blockIndexes [eventsPerChunk]uint8
	blocks       [inlineBlocksPerChunk]uint32
	overflow     *[eventsPerChunk - inlineBlocksPerChunk]uint32 // further blocks; nil: there are none
}

const _ = uint16(maxBlockWords - 1) // words of a block; what has a block of its own begins at word 0

func (c *eventChunk) block(n uint8) *uint32 {
	if int(n) < len(c.blocks) {
		return &c.blocks[n]
	}
	return &c.overflow[int(n)-len(c.blocks)]
}

func (c *eventChunk) at(i int64) versionPtr {
	return versionPtr(*c.block(c.blockIndexes[i]))<<32 | versionPtr(c.offsets[i])
}

// set enters the place of event i, after those of the events before it.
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

// Log is every change that can still be read, in revision order. A position counts events from the machine's beginning, so it never changes its
// meaning. A log with a store and no more is empty.
//
// A copy of the struct is an immutable view of the log up to the copy's end. For the machine writes in two places only: at or after the end of
// all copies (append), and before the beginning of all copies in use (drop).
type Log struct {
	store    *Store
	chunks   []*eventChunk
	base     int64 // position of the first event of chunks[0]; a multiple of eventsPerChunk
	retained int64 // the first position that no compaction has dropped
	begin    int64 // first position that a reader of this copy may look at: nothing before the compacted revision
	end      int64 // one past the newest
	// droppedChunks counts the slots of chunks' array that lie before chunks[0].
	droppedChunks int
}

// Log returns the event log. It goes on growing: a view takes a copy.
func (s *Store) Log() *Log { return &s.log }

// Begin is the position of the first event that can be read.
func (l *Log) Begin() int64 { return l.begin }

// End is the position after the newest event.
func (l *Log) End() int64 { return l.end }

// Held is the position of the oldest event that is still in memory. It may be compacted.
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

// Find returns the position of the first event at or after begin whose main revision is at least main.
func (l *Log) Find(main int64) int64 {
	// Watchers mostly ask for the last few events. Each step further back waits for the memory.
	const recentEvents = 16
	from := l.end - recentEvents
	if from < l.begin || l.At(from).Main() >= main {
		from = l.begin
	}
	n := sort.Search(int(l.end-from), func(i int) bool { return l.At(from+int64(i)).Main() >= main })
	return from + int64(n)
}

var markChunkDropped = mark.Rare("a compaction drops a whole chunk of the event log")

// drop forgets the event at pos, the oldest still held, and its chunk when that was the chunk's last.
func (l *Log) drop(pos int64) {
	l.retained++
	if i := pos - l.base; i%eventsPerChunk == eventsPerChunk-1 {
		markChunkDropped.Hit()
		// Older copies share the array of chunks, so its dropped slots are not cleared. But they keep their chunks in memory: once most slots
		// are dropped, the rest goes to a new array.
		l.chunks = l.chunks[1:]
		l.base += eventsPerChunk
		if l.droppedChunks++; l.droppedChunks > len(l.chunks) {
			l.chunks = append(make([]*eventChunk, 0, len(l.chunks)+4), l.chunks...)
			l.droppedChunks = 0
		}
	}
}
