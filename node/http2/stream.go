package http2

import (
	"math"
	"slices"
)

// Stream names a request of a connection. ID is never used again. Slot is a small number that no
// other open request has: an index for what the owner keeps of a request. A request that is over
// leaves its slot to a later one, so compare the ID, too.
type Stream struct {
	ID, Slot uint32
}

// stream is a request until its owner has ended it and the answer has left.
type stream struct {
	Stream
	requestEnded  bool // the client has ended its part
	aborted       bool // the client wants no answer; the owner has not ended it yet
	responseEnded bool // the owner has ended it; the end of its answer waits

	recv          recvFlow
	bodyRemaining int64 // what its body still lacks of the declared length; -1: none was declared

	sendWindow   int          // how much the client takes now; may be negative
	queued       []byte       // data for which the window or the output has no room
	queuedOffset int          // how much of waiting has left
	trailers     []byte       // the header block behind it
	awaiting     bool         // the owner waits for room, without data that waits
	inWritable   bool         // in output.writable
	quantum      int          // how much it may send while others wait for room
	queue        *streamQueue // where it waits; nil: nowhere
	next, prev   *stream      // there
}

// queuedLen returns how many bytes of data wait.
func (s *stream) queuedLen() int { return len(s.queued) - s.queuedOffset }

// closed says that nobody wants to hear more of the request.
func (s *stream) closed() bool { return s.aborted || s.responseEnded }

// countBody says whether n more bytes of body agree with the declared length.
func (s *stream) countBody(n int, end bool) bool {
	if s.bodyRemaining < 0 {
		return true
	}
	s.bodyRemaining -= int64(n)
	return s.bodyRemaining == 0 || s.bodyRemaining > 0 && !end
}

const (
	// maxStreams is the bound of a connection whose client is told of none.
	maxStreams = 250_000
	// maxAborted is how many requests count for no bound, which the client has given up and the
	// owner has not ended yet. For the client they are closed (RFC 9113, section 5.1.2).
	maxAborted = 50_000
	// maxRecentResets is how many of the last streams are known exactly on which something may still come.
	maxRecentResets = 256
)

// streamTable are the requests of a connection.
type streamTable struct {
	open    map[uint32]*stream
	recent  *stream   // the last one that was looked up: frames of one request often come together
	slots   []*stream // each is used again and again
	free    []uint32  // slots of no open request
	aborted int

	lastID uint32 // the highest number that a client has used
	// The numbers that its last step left out.
	skippedFrom, skippedTo uint32
	// Streams that this side has ended before the client did: a ring.
	recentResets []uint32
	nextReset    int
	// What the ring has lost is up to this number. Nobody is blamed for any stream up to there.
	maxEvictedReset uint32
}

// idle says that the client has not opened a stream of this number yet.
func (s *streamTable) idle(id uint32) bool { return id%2 == 0 || id > s.lastID }

func (s *streamTable) recordOpened(id uint32) {
	if s.lastID+2 < id && id > 1 {
		s.skippedFrom, s.skippedTo = s.lastID+1, id-2
	}
	s.lastID = id
}

func (s *streamTable) skipped(id uint32) bool { return s.skippedFrom <= id && id <= s.skippedTo }

func (s *streamTable) belowLimit(limit uint32) bool {
	if limit > math.MaxInt32 {
		limit = maxStreams
	}
	return len(s.open)-min(s.aborted, maxAborted) < int(limit)
}

func (s *streamTable) add(id uint32) *stream {
	var st *stream
	if n := len(s.free); n > 0 {
		st = s.slots[s.free[n-1]]
		s.free = s.free[:n-1]
	} else {
		st = &stream{Stream: Stream{Slot: uint32(len(s.slots))}}
		s.slots = append(s.slots, st)
	}
	if s.open == nil {
		s.open = map[uint32]*stream{}
	}
	st.ID = id
	s.open[id] = st
	s.recent = st
	return st
}

// find returns an open stream, or nil.
func (s *streamTable) find(id uint32) *stream {
	if s.recent != nil && s.recent.ID == id {
		return s.recent
	}
	if st := s.open[id]; st != nil {
		s.recent = st
		return st
	}
	return nil
}

// get is find for the owner's names.
func (s *streamTable) get(id Stream) *stream {
	if int(id.Slot) < len(s.slots) && id.ID != 0 {
		if st := s.slots[id.Slot]; st.ID == id.ID {
			return st
		}
	}
	return nil
}

func (s *streamTable) remove(st *stream) {
	if st.aborted {
		s.aborted--
	}
	delete(s.open, st.ID)
	s.recent = nil
	*st = stream{Stream: Stream{Slot: st.Slot}}
	s.free = append(s.free, st.Slot)
}

// trim gives back the memory of a connection without requests.
func (s *streamTable) trim() {
	if len(s.open) == 0 {
		s.open, s.slots, s.free = nil, nil, nil
	}
}

// recordReset remembers that frames of this stream may be under way, for which the client can't be
// blamed.
func (s *streamTable) recordReset(id uint32) {
	if len(s.recentResets) < maxRecentResets {
		s.recentResets = append(s.recentResets, id)
		return
	}
	s.maxEvictedReset = max(s.maxEvictedReset, s.recentResets[s.nextReset])
	s.recentResets[s.nextReset] = id
	s.nextReset = (s.nextReset + 1) % maxRecentResets
}

func (s *streamTable) recentlyReset(id uint32) bool {
	return id <= s.maxEvictedReset || slices.Contains(s.recentResets, id)
}
