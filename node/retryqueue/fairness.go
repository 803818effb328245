package retryqueue

import (
	"math"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	// requestCost is the fixed cost of a request, in bytes. A small request causes about as much
	// work in the cluster as writing this many bytes.
	requestCost = 2 << 10
)

// maxFreeCap is the maximum capacity, in requests, that a free clientQueue keeps.
var maxFreeCap = mark.NewThreshold("window.maxFreeCap", 1, 64)

// maxIdleCap is the maximum capacity, in requests, that an empty buffer keeps.
var maxIdleCap = mark.NewThreshold("window.maxIdleCap", 1, 4096)

// maxFreeClients limits the released clientQueues that are kept for reuse.
var maxFreeClients = mark.NewThreshold("window.maxFreeClients", 1, 16)

// quantum is the cost that a client may dequeue in one round.
var quantum = mark.NewThreshold("window.quantum", 1<<10, 16<<10)

// fairQueue holds the requests of one class that are not in a batch yet. Each client has its own
// FIFO, and clients are served by deficit round robin on the cost of their requests (Shreedhar and
// Varghese, 1995). So a heavy client delays mostly itself, and a light client waits for at most one
// quantum of each other client.
type fairQueue[Q, A any] struct {
	// clients has an element for each client with unanswered requests, and possibly for the most
	// recent client. It is never ranged over.
	clients map[string]*clientQueue[Q, A]
	// latest caches the last lookup, since consecutive requests usually have the same client.
	latest *clientQueue[Q, A]
	// front and back are the ends of the round-robin list of clients with queued requests.
	front, back *clientQueue[Q, A]
	// freeList holds released clientQueues for reuse.
	freeList []*clientQueue[Q, A]

	cost int // total of the queued requests; see Request.cost
}

// clientOf returns the state of a client, and creates it if necessary.
func (q *fairQueue[Q, A]) clientOf(client string) *clientQueue[Q, A] {
	prev := q.latest
	if prev != nil && prev.name == client {
		return prev
	}
	cq := q.clients[client]
	if cq == nil {
		if last := len(q.freeList) - 1; last >= 0 {
			cq = q.freeList[last]
			q.freeList = q.freeList[:last]
		} else {
			cq = &clientQueue[Q, A]{parent: q}
		}
		if q.clients == nil {
			q.clients = make(map[string]*clientQueue[Q, A])
		}
		cq.name = client
		q.clients[client] = cq
	}
	q.latest = cq
	if prev != nil {
		prev.release()
	}
	return cq
}

// push appends a request to its client's FIFO.
func (q *fairQueue[Q, A]) push(r Request[Q, A]) {
	cq := r.client
	if cq.head > 0 && len(cq.queued) == cap(cq.queued) && cq.head >= len(cq.queued)/2 {
		n := copy(cq.queued, cq.queued[cq.head:])
		clear(cq.queued[n:])
		cq.queued = cq.queued[:n]
		cq.head = 0
	}
	cq.queued = append(cq.queued, r)
	if len(cq.queued) == cq.head+1 {
		cq.deficit = quantum.Get()
		q.link(cq)
	}
	q.cost += r.cost()
}

// peek returns the request to serve next without removing it, or nil if the queue is empty.
func (q *fairQueue[Q, A]) peek() *Request[Q, A] {
	if q.front == nil {
		return nil
	}
	for {
		cq := q.front
		r := &cq.queued[cq.head]
		if cq.next == nil || cq.deficit >= r.cost() {
			return r
		}
		cq.deficit += quantum.Get()
		q.unlink()
		q.link(cq)
	}
}

// pop removes the request that was just returned as the next one.
func (q *fairQueue[Q, A]) pop() Request[Q, A] {
	cq := q.front
	r := cq.queued[cq.head]
	cq.queued[cq.head] = Request[Q, A]{}
	cq.head++
	cost := r.cost()
	cq.deficit = max(0, cq.deficit-cost)
	q.cost -= cost
	if cq.head == len(cq.queued) {
		cq.reset()
		q.unlink()
	}
	return r
}

// removeUpTo removes and returns the requests of all clients that arrived at or before start.
func (q *fairQueue[Q, A]) removeUpTo(start port.Instant) (expired []Request[Q, A]) {
	cq := q.front
	q.front = nil
	q.back = nil
	for cq != nil {
		next := cq.next
		n := cq.head
		for n < len(cq.queued) && cq.queued[n].Start <= start {
			q.cost -= cq.queued[n].cost()
			n++
		}
		expired = append(expired, cq.queued[cq.head:n]...)
		clear(cq.queued[cq.head:n])
		cq.head = n
		if n == len(cq.queued) {
			cq.reset()
		} else {
			q.link(cq)
		}
		cq = next
	}
	return expired
}

// drain removes and returns all requests.
func (q *fairQueue[Q, A]) drain() []Request[Q, A] { return q.removeUpTo(math.MaxInt64) }

// link appends a client to the round-robin list.
func (q *fairQueue[Q, A]) link(cq *clientQueue[Q, A]) {
	cq.next = nil
	if q.back == nil {
		q.front = cq
	} else {
		q.back.next = cq
	}
	q.back = cq
}

// unlink removes the first client from the round-robin list.
func (q *fairQueue[Q, A]) unlink() {
	q.front = q.front.next
	if q.front == nil {
		q.back = nil
	}
}

// clientQueue tracks the unanswered requests of one client.
type clientQueue[Q, A any] struct {
	name   string
	parent *fairQueue[Q, A]
	next   *clientQueue[Q, A] // in the round-robin list
	// queued[head:] are the requests that are not in a batch yet.
	queued  []Request[Q, A]
	head    int
	deficit int // cost that the client may still dequeue in this round

	// count and bytes cover all unanswered requests, including those in batches.
	count, bytes int
	tallied      uint64 // the last call of Window.Tally that reported this client
}

// release removes a client from its queue, unless it has unanswered requests or is cached.
func (cq *clientQueue[Q, A]) release() {
	q := cq.parent
	if cq.count > 0 || cq == q.latest {
		return
	}
	delete(q.clients, cq.name)
	if len(q.freeList) < maxFreeClients.Get() {
		cq.name = ""
		if cap(cq.queued) > maxFreeCap.Get() {
			cq.queued = nil
		}
		q.freeList = append(q.freeList, cq)
	}
}

// reset rewinds a FIFO that has no queued requests left.
func (cq *clientQueue[Q, A]) reset() {
	cq.queued = cq.queued[:0]
	cq.head = 0
	if cap(cq.queued) > maxIdleCap.Get() {
		cq.queued = nil
	}
}
