package store

import (
	"sort"

	"github.com/detcd/detcd/mark"
)

// chunkEvents is how many events share one allocation of the log. With chunkBlocks, and the word that Go
// adds, that has the size of one of Go's classes.
const (
	chunkEvents = 256
	chunkBlocks = 28
)

// eventChunk has the places of chunkEvents events. Most of them lie one after the other in a few
// blocks. So an event has the word in its block, and a number that says which of blocks that is: three
// bytes, and not eight.
//
// Others read the events that are there while the machine appends the next ones. So what belongs to
// an event is written before that is published, and never again.
type eventChunk struct {
	words  [chunkEvents]uint16
	in     [chunkEvents]uint8
	blocks [chunkBlocks]uint32
	more   *[chunkEvents - chunkBlocks]uint32 // further blocks; nil: there are none
}

const _ = uint16(blockMax - 1) // words of a block; what has a block of its own begins at word 0

func (c *eventChunk) block(n uint8) *uint32 {
	if int(n) < len(c.blocks) {
		return &c.blocks[n]
	}
	return &c.more[int(n)-len(c.blocks)]
}

func (c *eventChunk) at(i int64) place {
	return place(*c.block(c.in[i]))<<32 | place(c.words[i])
}

// set enters the place of event i, after those of the events before it.
func (c *eventChunk) set(i int64, p place) {
	n := uint8(0)
	if i > 0 {
		if n = c.in[i-1]; *c.block(n) != p.block() {
			n++
		}
	}
	if int(n) == len(c.blocks) && c.more == nil {
		c.more = new([chunkEvents - chunkBlocks]uint32)
	}
	if i == 0 || n != c.in[i-1] {
		*c.block(n) = p.block()
	}
	c.words[i], c.in[i] = uint16(p), n
}

// Log is every change that can still be read, in revision order. A position counts events from the machine's beginning, so it never changes its
// meaning. A log with a store and no more is empty.
//
// A copy of the struct is an immutable view of the log up to the copy's end. For the machine writes in two places only: at or after the end of
// all copies (append), and before the beginning of all copies in use (drop).
type Log struct {
	store  *Store
	chunks []*eventChunk
	base   int64 // position of the first event of chunks[0]; a multiple of chunkEvents
	held   int64 // the first position that no compaction has dropped
	begin  int64 // first position that a reader of this copy may look at: nothing before the compacted revision
	end    int64 // one past the newest
	// dropped counts the slots of chunks' array that lie before chunks[0].
	dropped int
}

// Log returns the event log. It goes on growing: a view takes a copy.
func (s *Store) Log() *Log { return &s.log }

// Begin is the position of the first event that can be read.
func (l *Log) Begin() int64 { return l.begin }

// End is the position after the newest event.
func (l *Log) End() int64 { return l.end }

// Held is the position of the oldest event that is still in memory. It may be compacted.
func (l *Log) Held() int64 { return l.held }

// BeginAt hides the events before a main revision from later copies of the log.
func (l *Log) BeginAt(main int64) { l.begin = l.Find(main) }

// At returns the event at a position.
func (l *Log) At(pos int64) *Version { return l.store.version(l.placeOf(pos)) }

func (l *Log) placeOf(pos int64) place {
	i := pos - l.base
	return l.chunks[i/chunkEvents].at(i % chunkEvents)
}

func (l *Log) append(p place) {
	i := l.end - l.base
	if i/chunkEvents == int64(len(l.chunks)) {
		l.chunks = append(l.chunks, new(eventChunk))
	}
	l.chunks[i/chunkEvents].set(i%chunkEvents, p)
	l.end++
}

// Find returns the position of the first event at or after begin whose main revision is at least main.
func (l *Log) Find(main int64) int64 {
	// Watchers mostly ask for the last few events. Each step further back waits for the memory.
	const few = 16
	from := l.end - few
	if from < l.begin || l.At(from).Main() >= main {
		from = l.begin
	}
	n := sort.Search(int(l.end-from), func(i int) bool { return l.At(from+int64(i)).Main() >= main })
	return from + int64(n)
}

var markChunkDropped = mark.Rare("a compaction drops a whole chunk of the event log")

// drop forgets the event at pos, the oldest still held, and its chunk when that was the chunk's last.
func (l *Log) drop(pos int64) {
	l.held++
	if i := pos - l.base; i%chunkEvents == chunkEvents-1 {
		markChunkDropped.Hit()
		// Older copies share the array of chunks, so its dropped slots are not cleared. But they keep their chunks in memory: once most slots
		// are dropped, the rest goes to a new array.
		l.chunks = l.chunks[1:]
		l.base += chunkEvents
		if l.dropped++; l.dropped > len(l.chunks) {
			l.chunks = append(make([]*eventChunk, 0, len(l.chunks)+4), l.chunks...)
			l.dropped = 0
		}
	}
}
