package rpcserver

import (
	"slices"

	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// A request that comes in pieces reserves its memory at its length prefix. If it has to wait for
// that, the reader pauses, and TCP holds the client back. That would deadlock if anything else on
// the connection needed the reader, so then the request is refused instead. Holding back a stream's
// window would deadlock behind a proxy, where waiting streams use up the window of all.

// noMemory has the one text after which etcd's client retries a write.
var noMemory = status.Convert(node.ErrElsewhere)

// arrivals implements rpc.Gatherer. The connection's lock guards it.
type arrivals struct {
	conn *conn
	all  map[*rpc.Request]*arrival // until they are forgotten
	// waiting are queued for memory. parked are discarded, and have yet to be refused.
	waiting, parked []*arrival
	// receiving counts those that have their memory and are not whole. large counts the large ones
	// that have had it, until their calls end.
	receiving, large int
	// due is how many of parked are to be refused.
	due int
}

// arrival is one request that comes in pieces.
type arrival struct {
	conn    *conn
	request *rpc.Request
	memory  serve.Reservation
	state   arrivalState
	large   bool
}

type arrivalState uint8

const (
	awaitsMemory arrivalState = iota
	receiving
	parked
	whole
	forgotten
)

// Wake implements serve.Owner.
func (a *arrival) Wake() { a.conn.resume.Wake() }

// Evict implements serve.Owner. Its caller may hold the lock of any connection.
func (a *arrival) Evict() {
	go func() {
		c := a.conn
		c.mu.Lock()
		if a.state == receiving {
			c.server.budget.Evicted.Add(1)
			c.rpc.Finish(a.request, noMemory, nil)
			c.arrivals.refuseDue()
		}
		c.mu.Unlock()
		c.write()
	}()
}

// Gather implements rpc.Gatherer.
func (s *arrivals) Gather(r *rpc.Request, have, size int) (reserved bool, _ *status.Status) {
	c, budget := s.conn, s.conn.server.budget
	a := s.all[r]
	if a == nil {
		a = &arrival{conn: c, request: r, large: budget.IsLarge(int64(size))}
		claim := budget.RequestClaim(int64(size))
		claim.Client = c.peer.Host
		claim.Owner = a
		if a.large { // so it cannot become whole within this read
			claim.Mode = serve.Wait
		}
		if !budget.Reserve(&a.memory, claim) && !a.large {
			budget.Refused.Add(1)
			return false, noMemory
		}
		if s.all == nil {
			s.all = map[*rpc.Request]*arrival{}
		}
		s.all[r] = a
		s.waiting = append(s.waiting, a)
		s.startGranted()
	}
	a.memory.Stall(a, c.peer.Host, int64(have))
	return a.state == receiving, nil
}

// startGranted lets those come that have their memory.
func (s *arrivals) startGranted() {
	s.waiting = slices.DeleteFunc(s.waiting, func(a *arrival) bool {
		if !a.memory.Held() {
			return false
		}
		a.state = receiving
		a.memory.Stall(a, s.conn.peer.Host, 0)
		s.receiving++
		if a.large {
			s.large++
		}
		return true
	})
}

// arrived hands over the memory of a request that is whole.
func (c *conn) arrived(r *rpc.Request) (memory serve.Reservation) {
	if a := c.arrivals.all[r]; a != nil {
		c.arrivals.leaveState(a, whole)
		a.memory.Resume()
		memory = a.memory.Take()
	}
	return memory
}

// Forget implements rpc.Gatherer.
func (s *arrivals) Forget(r *rpc.Request) {
	a := s.all[r]
	if a == nil {
		return
	}
	if a.large && (a.state == receiving || a.state == whole) {
		s.large--
		s.due++
	}
	s.leaveState(a, forgotten)
	a.memory.Release()
	delete(s.all, r)
}

func (s *arrivals) leaveState(a *arrival, next arrivalState) {
	is := func(other *arrival) bool { return other == a }
	switch a.state {
	case awaitsMemory:
		s.waiting = slices.DeleteFunc(s.waiting, is)
		s.conn.resume.Wake()
	case receiving:
		s.receiving--
	case parked:
		s.parked = slices.DeleteFunc(s.parked, is)
	}
	a.state = next
}

// parkWaiting gives up on the requests that wait for memory.
func (s *arrivals) parkWaiting() {
	for _, a := range s.waiting {
		a.state = parked
		a.memory.Release()
		s.conn.rpc.Discard(a.request)
	}
	s.parked = append(s.parked, s.waiting...)
	s.waiting = nil
	s.refuseDue()
}

// refuseDue refuses one parked request for each large one that has ended, and all when none is
// left. So a retry finds room, and the client does not use up its attempts.
func (s *arrivals) refuseDue() {
	for ; len(s.parked) > 0 && (s.due > 0 || s.large == 0); s.due-- {
		s.conn.server.budget.Refused.Add(1)
		s.conn.rpc.Finish(s.parked[0].request, noMemory, nil)
	}
	s.due = 0
}

// needsReader reports whether a call might not end unless the connection is read.
func (c *conn) needsReader() bool {
	s := &c.arrivals
	others := c.rpc.Open() - len(c.calls) - s.receiving - len(s.waiting) - len(s.parked)
	return s.receiving > 0 || len(c.waiting) > 0 || c.streams > 0 || others > 0
}

// awaitMemory returns once no request waits for memory. Only the reader calls it.
func (c *conn) awaitMemory() {
	s := &c.arrivals
	for {
		c.mu.Lock()
		s.startGranted()
		if c.needsReader() {
			s.parkWaiting()
		}
		waits := len(s.waiting) > 0 && !c.broken
		c.mu.Unlock()
		c.send(false)
		if !waits {
			return
		}
		select {
		case <-c.resume:
		case <-c.ctx.Done():
			return
		}
	}
}

// close releases the memory of requests that will never be whole.
func (s *arrivals) close() {
	for r := range s.all {
		s.Forget(r)
	}
}
