package search

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// never is the return time of a write without a response. noOperation is the operation of a step
// that no client called.
const (
	never       = math.MaxInt64
	noOperation = -1
)

// step is an operation at a revision, or one revision's events for a watcher.
type step struct {
	operation         int // index in the history
	request, response proto.Message
	revision          int64
	// call is 0 if the step may be stale.
	call, returned int64
	// deadline is the first return of this step or a later one in the timeline.
	deadline int64
	// writes is set if the step creates its revision. past is set for the content of a read of an
	// old revision, whose header is another step.
	writes, past bool

	watch  *watch
	events []*mvccpb.Event

	// candidate is set for a write of unknown outcome. shownBy is the step that proves its
	// revision, or nil for a guess.
	candidate *candidate
	shownBy   *step
}

// position orders the steps: a revision is written, and then read.
func (s *step) position() int64 {
	if s.writes {
		return 2 * s.revision
	}
	return 2*s.revision + 1
}

func (s *step) isGuess() bool { return s.candidate != nil && s.shownBy == nil }

// parts yields the step's request and response. For a transaction, those of the executed branch
// follow. A part of unknown outcome has a nil pointer as its response.
func (s *step) parts() iter.Seq2[proto.Message, proto.Message] {
	return func(yield func(request, response proto.Message) bool) {
		visit(s.request, s.response, yield)
	}
}

func visit(request, response proto.Message, yield func(_, _ proto.Message) bool) bool {
	if !yield(request, response) {
		return false
	}
	txn, isTxn := request.(*pb.TxnRequest)
	if !isTxn {
		return true
	}
	result := response.(*pb.TxnResponse)
	for i, op := range branch(txn, result.GetSucceeded()) {
		var answer *pb.ResponseOp
		if i < len(result.GetResponses()) {
			answer = result.GetResponses()[i]
		}
		more := true
		switch r := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			more = visit(r.RequestRange, answer.GetResponseRange(), yield)
		case *pb.RequestOp_RequestPut:
			more = visit(r.RequestPut, answer.GetResponsePut(), yield)
		case *pb.RequestOp_RequestDeleteRange:
			more = visit(r.RequestDeleteRange, answer.GetResponseDeleteRange(), yield)
		case *pb.RequestOp_RequestTxn:
			more = visit(r.RequestTxn, answer.GetResponseTxn(), yield)
		}
		if !more {
			return false
		}
	}
	return true
}

func branch(txn *pb.TxnRequest, succeeded bool) []*pb.RequestOp {
	if succeeded {
		return txn.GetSuccess()
	}
	return txn.GetFailure()
}

// NoResponse returns a nil pointer of the type that answers a request, or nil if Check ignores the
// request.
func NoResponse(request proto.Message) proto.Message {
	switch request.(type) {
	case *pb.RangeRequest:
		return (*pb.RangeResponse)(nil)
	case *pb.PutRequest:
		return (*pb.PutResponse)(nil)
	case *pb.DeleteRangeRequest:
		return (*pb.DeleteRangeResponse)(nil)
	case *pb.TxnRequest:
		return (*pb.TxnResponse)(nil)
	case *pb.LeaseRevokeRequest:
		return (*pb.LeaseRevokeResponse)(nil)
	}
	return nil
}

// mayBeStale reports whether a member may serve a request from its own state. In etcd, that
// includes a transaction without operations.
func mayBeStale(request proto.Message) bool {
	if txn, isTxn := request.(*pb.TxnRequest); isTxn {
		needsQuorum := func(op *pb.RequestOp) bool { return !op.GetRequestRange().GetSerializable() }
		return !slices.ContainsFunc(txn.GetSuccess(), needsQuorum) &&
			!slices.ContainsFunc(txn.GetFailure(), needsQuorum)
	}
	r, isRange := request.(*pb.RangeRequest)
	return isRange && r.GetSerializable()
}

// buildTimeline orders the steps by revision, and cuts them into segments. It returns the
// contradictions that need no model.
func (c *checker) buildTimeline() (proof *refutation) {
	for i := range c.history.Operations {
		proof = earlier(proof, c.addOperation(i))
	}
	for i := range c.history.Watches {
		proof = earlier(proof, c.addWatch(&c.history.Watches[i]))
	}
	c.findCandidates()
	c.inferRevisions()
	slices.SortStableFunc(c.timeline, func(a, b *step) int {
		return cmp.Or(cmp.Compare(a.position(), b.position()), cmp.Compare(a.call, b.call))
	})
	proof = earlier(proof, c.checkRealTime())
	c.written = slices.Sorted(maps.Keys(c.writers))
	c.cutSegments()
	return proof
}

// earlier returns the refutation that clients could have noticed first, as later ones may be its
// consequences.
func earlier(a, b *refutation) *refutation {
	if a == nil || b != nil && b.last.step.returned < a.last.step.returned {
		return b
	}
	return a
}

func (c *checker) addOperation(index int) *refutation {
	o := &c.history.Operations[index]
	if NoResponse(o.Request) == nil {
		return nil
	}
	if o.Response == nil {
		c.result.Unknown++
		return nil
	}
	header := o.Response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
	s := &step{operation: index, request: o.Request, response: o.Response,
		revision: header.GetRevision(), call: o.Call, returned: o.Return}
	if s.revision < 1 || s.revision > math.MaxInt64/4 {
		return contradiction(s, "The response has no valid revision.")
	}
	if mayBeStale(o.Request) {
		s.call = 0
	}
	for request, response := range s.parts() {
		if !response.ProtoReflect().IsValid() {
			return contradiction(s, "The response does not answer each operation of its branch.")
		}
		switch r := request.(type) {
		case *pb.PutRequest:
			s.writes = true
		case *pb.DeleteRangeRequest:
			s.writes = s.writes || response.(*pb.DeleteRangeResponse).GetDeleted() > 0
		case *pb.TxnRequest:
			result := response.(*pb.TxnResponse)
			if len(result.GetResponses()) != len(branch(r, result.GetSucceeded())) {
				return contradiction(s, "The response does not answer each operation of its branch.")
			}
		case *pb.RangeRequest:
			if r.GetRevision() > s.revision {
				return contradiction(s, "A read of a future revision succeeded.")
			}
			if r.GetRevision() > 0 {
				c.timeline = append(c.timeline, &step{operation: index, request: r,
					response: response, revision: r.GetRevision(), returned: o.Return, past: true})
			}
		}
	}
	c.timeline = append(c.timeline, s)
	if !s.writes {
		c.result.Reads++
		return nil
	}
	c.result.Writes++
	if s.revision == 1 {
		return contradiction(s, "A write has revision 1, which is that of an empty store.")
	}
	if other := c.writers[s.revision]; other != nil {
		return contradiction(s, fmt.Sprintf("Two writes have revision %d.", s.revision), other)
	}
	c.writers[s.revision] = s
	return nil
}

// checkRealTime checks that the order of revisions agrees with the clock, across all segments. It
// also sets the deadlines.
func (c *checker) checkRealTime() (proof *refutation) {
	var first, late, early *step // first has the earliest return so far
	for _, s := range slices.Backward(c.timeline) {
		if first != nil && first.returned < s.call && (late == nil || s.call < late.call) {
			late = s
			early = first
		}
		if first == nil || s.returned < first.returned {
			first = s
		}
		s.deadline = first.returned
	}
	switch {
	case late == nil:
		return nil
	case late.writes:
		return contradiction(late, fmt.Sprintf("A write has revision %d, but a client had seen "+
			"revision %d before it was sent.", late.revision, early.revision), early)
	}
	return contradiction(late, fmt.Sprintf("Stale read: a response is of revision %d, but a client "+
		"had seen revision %d before the request was sent.", late.revision, early.revision), early)
}

// deadline returns the time by which a revision's write must have been sent.
func (c *checker) deadline(revision int64) int64 {
	i := sort.Search(len(c.timeline), func(i int) bool {
		return c.timeline[i].position() > 2*revision
	})
	if i == len(c.timeline) {
		return never
	}
	return c.timeline[i].deadline
}

// earliestRevision returns the first revision that a write sent at some time can have.
func (c *checker) earliestRevision(call int64) int64 {
	i := sort.Search(len(c.timeline), func(i int) bool { return c.timeline[i].deadline >= call })
	if i == 0 {
		return 2
	}
	return c.timeline[i-1].revision + 1
}

// gaps yields the revisions in [from, to] that no step of the timeline writes.
func (c *checker) gaps(from, to int64, descending bool) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		revision, direction := from, int64(1)
		if descending {
			revision = to
			direction = -1
		}
		for ; from <= revision && revision <= to; revision += direction {
			i, taken := slices.BinarySearch(c.written, revision)
			if !taken {
				if !yield(revision) {
					return
				}
				continue
			}
			// In a run of consecutive revisions, each has the same distance from its index.
			distance := revision - int64(i)
			end := sort.Search(len(c.written), func(j int) bool {
				return c.written[j]-int64(j) > distance || descending && c.written[j]-int64(j) == distance
			})
			if !descending {
				end--
			}
			revision = c.written[end]
		}
	}
}

// segmentSteps is the length of a segment. Porcupine's memory grows with its square, and each guess
// replays a segment.
const segmentSteps = 64

// segment is the input of one run of porcupine.
type segment struct {
	steps []*step
	// watches are those that cover a revision of the segment, or the gap before it.
	watches []*watch
	// start is the state before the first step, once the earlier segments are replayed.
	start store
}

func (s *segment) last() *step { return s.steps[len(s.steps)-1] }

func (c *checker) cutSegments() {
	for steps := range slices.Chunk(c.timeline, segmentSteps) {
		c.segments = append(c.segments, &segment{steps: slices.Clone(steps)})
	}
	if len(c.segments) == 0 {
		return
	}
	c.segments[0].start = newStore()
	for _, w := range c.watches {
		if w.from > w.through {
			continue
		}
		for _, s := range c.segments[c.segmentOf(w.from) : c.segmentOf(w.through)+1] {
			s.watches = append(s.watches, w)
		}
	}
}

// segmentOf returns the index of the segment for a revision's write.
func (c *checker) segmentOf(revision int64) int {
	return sort.Search(len(c.segments)-1, func(i int) bool {
		return c.segments[i].last().position()/2 >= revision
	})
}
