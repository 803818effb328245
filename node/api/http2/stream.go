package http2

import (
	"math"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

// Stream identifies a request on a connection. ID is never reused. Slot is a small number, unique
// among open requests, that the owner can use as an index. Slots are reused, so compare the ID too.
type Stream struct {
	ID, Slot uint32
}

// stream is the state of a request, until its owner has ended it and the response is in the output.
type stream struct {
	Stream
	// progress is output.dataBytes when the stream last had a send window.
	progress      int64
	requestEnded  bool // the client has half-closed
	aborted       bool // reset, but not yet ended by the owner
	responseEnded bool // ended by the owner, but data is still queued

	recv          recvFlow
	bodyRemaining int64 // bytes left of content-length; -1 if undeclared

	sendWindow   int          // may be negative
	queued       []byte       // data that waits for a window or output space
	queuedOffset int          // bytes of queued already sent
	trailers     []byte       // header block that follows queued
	awaiting     bool         // Await is pending
	inWritable   bool         // in output.writable
	quantum      int          // bytes it may send while others wait
	queue        *streamQueue // nil if not waiting
	next, prev   *stream      // neighbors in queue
}

func (s *stream) queuedLen() int { return len(s.queued) - s.queuedOffset }

// abortedOrEnded reports whether the request was reset by either side, or ended by the owner. Its
// further input is discarded.
func (s *stream) abortedOrEnded() bool { return s.aborted || s.responseEnded }

// countBody counts n body bytes, and reports whether they agree with content-length.
func (s *stream) countBody(n int, end bool) bool {
	if s.bodyRemaining < 0 {
		return true
	}
	s.bodyRemaining -= int64(n)
	return s.bodyRemaining == 0 || s.bodyRemaining > 0 && !end
}

const (
	// maxStreams applies if no limit is advertised.
	maxStreams = 250_000
	// maxAborted is the number of aborted streams that are exempt from the stream limit. The client
	// considers them closed (RFC 9113, section 5.1.2).
	maxAborted = 50_000
)

// maxRecentResets is the capacity of streamTable.recentResets.
var maxRecentResets = mark.NewThreshold("http2.maxRecentResets", 1, 256)

// streamTable holds the streams of a connection.
type streamTable struct {
	open    map[uint32]*stream
	recent  *stream   // caches the last lookup, as a stream's frames often arrive together
	slots   []*stream // reused across requests
	free    []uint32  // unused slots
	aborted int

	lastID uint32 // highest stream id that the client has used
	// The most recent range of ids that the client skipped.
	skippedFrom, skippedTo uint32
	// recentResets is a ring of streams that the server reset while the client could still send.
	recentResets []uint32
	nextReset    int
	// maxEvictedReset is the highest id evicted from the ring. All ids up to it count as reset.
	maxEvictedReset uint32
}

// idle reports whether the client has not yet opened the stream.
func (s *streamTable) idle(id uint32) bool { return id%2 == 0 || id > s.lastID }

func (s *streamTable) recordOpened(id uint32) {
	if s.lastID+2 < id && id > 1 {
		s.skippedFrom = s.lastID + 1
		s.skippedTo = id - 2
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

// get returns an open stream by its slot and id, or nil.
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

// trim frees the table's memory if no stream is open.
func (s *streamTable) trim() {
	if len(s.open) == 0 {
		s.open = nil
		s.slots = nil
		s.free = nil
	}
}

// recordReset remembers a reset stream, so that its frames in flight are tolerated.
func (s *streamTable) recordReset(id uint32) {
	if len(s.recentResets) < maxRecentResets.Get() {
		s.recentResets = append(s.recentResets, id)
		return
	}
	s.maxEvictedReset = max(s.maxEvictedReset, s.recentResets[s.nextReset])
	s.recentResets[s.nextReset] = id
	s.nextReset = (s.nextReset + 1) % maxRecentResets.Get()
}

func (s *streamTable) recentlyReset(id uint32) bool {
	return id <= s.maxEvictedReset || slices.Contains(s.recentResets, id)
}
