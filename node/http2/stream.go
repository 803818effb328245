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
	heardAll bool // the client has ended its part
	aborted  bool // the client wants no answer; the owner has not ended it yet
	ended    bool // the owner has ended it; the end of its answer waits

	quota   inbound
	missing int64 // what its body still lacks of the declared length; -1: none was declared

	window     int     // how much the client takes now; may be negative
	waiting    []byte  // data for which the window or the output has no room
	sent       int     // how much of waiting has left
	trailers   []byte  // the header block behind it
	awaited    bool    // the owner waits for room, without data that waits
	listed     bool    // in output.writable
	turn       int     // how much it may send while others wait for room
	in         *queue  // where it waits; nil: nowhere
	next, prev *stream // there
}

// waits returns how many bytes of data wait.
func (s *stream) waits() int { return len(s.waiting) - s.sent }

// deaf says that nobody wants to hear more of the request.
func (s *stream) deaf() bool { return s.aborted || s.ended }

// fits says whether n more bytes of body agree with the declared length.
func (s *stream) fits(n int, end bool) bool {
	if s.missing < 0 {
		return true
	}
	s.missing -= int64(n)
	return s.missing == 0 || s.missing > 0 && !end
}

const (
	// maxStreams is the bound of a connection whose client is told of none.
	maxStreams = 250_000
	// maxAborted is how many requests count for no bound, which the client has given up and the
	// owner has not ended yet. For the client they are closed (RFC 9113, section 5.1.2).
	maxAborted = 50_000
	// maxForgiven is how many of the last streams are known exactly on which something may still come.
	maxForgiven = 256
)

// streams are the requests of a connection.
type streams struct {
	open    map[uint32]*stream
	recent  *stream   // the last one that was looked up: frames of one request often come together
	slots   []*stream // each is used again and again
	free    []uint32  // slots of no open request
	aborted int

	last uint32 // the highest number that a client has used
	// The numbers that its last step left out.
	skippedFrom, skippedTo uint32
	// Streams that this side has ended before the client did: a ring.
	forgive    []uint32
	nextForgiv int
	// What the ring has lost is up to this number. Nobody is blamed for any stream up to there.
	forgivenTo uint32
}

// idle says that the client has not opened a stream of this number yet.
func (s *streams) idle(id uint32) bool { return id%2 == 0 || id > s.last }

func (s *streams) opened(id uint32) {
	if s.last+2 < id && id > 1 {
		s.skippedFrom, s.skippedTo = s.last+1, id-2
	}
	s.last = id
}

func (s *streams) skipped(id uint32) bool { return s.skippedFrom <= id && id <= s.skippedTo }

func (s *streams) room(limit uint32) bool {
	if limit > math.MaxInt32 {
		limit = maxStreams
	}
	return len(s.open)-min(s.aborted, maxAborted) < int(limit)
}

func (s *streams) add(id uint32) *stream {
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
func (s *streams) find(id uint32) *stream {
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
func (s *streams) get(name Stream) *stream {
	if int(name.Slot) < len(s.slots) && name.ID != 0 {
		if st := s.slots[name.Slot]; st.ID == name.ID {
			return st
		}
	}
	return nil
}

func (s *streams) remove(st *stream) {
	if st.aborted {
		s.aborted--
	}
	delete(s.open, st.ID)
	s.recent = nil
	*st = stream{Stream: Stream{Slot: st.Slot}}
	s.free = append(s.free, st.Slot)
}

// trim gives back the memory of a connection without requests.
func (s *streams) trim() {
	if len(s.open) == 0 {
		s.open, s.slots, s.free = nil, nil, nil
	}
}

// pardon remembers that frames of this stream may be under way, for which the client can't be
// blamed.
func (s *streams) pardon(id uint32) {
	if len(s.forgive) < maxForgiven {
		s.forgive = append(s.forgive, id)
		return
	}
	s.forgivenTo = max(s.forgivenTo, s.forgive[s.nextForgiv])
	s.forgive[s.nextForgiv] = id
	s.nextForgiv = (s.nextForgiv + 1) % maxForgiven
}

func (s *streams) forgiven(id uint32) bool {
	return id <= s.forgivenTo || slices.Contains(s.forgive, id)
}
