package call

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// RangeStream reads one range in chunks of bounded size (KV.RangeStream), so neither side needs
// memory for all of it. Together, the chunks equal Range's response.
//
// No view is held between chunks. In key order, each chunk is read from a new view, at the first
// chunk's revision. A slow client thus pins nothing, and does not hold back compaction. As in etcd,
// the stream fails with ErrGRPCCompacted if that revision is compacted, and the client must start
// over.
//
// Any other order needs the whole range before the first key-value is known. It is read once, from
// the first view, as Range does. The remaining key-values then stay in memory, with a word for
// each, even if they are compacted. Rereading the range for each chunk would take quadratic time.
//
// Chunks are sized as in etcd: ten keys first, then doubling until a chunk has about
// MaxRequestBytes (see Limits.StreamKeys). Unlike in etcd, only a single key-value can exceed twice
// that size. etcd streams only in key order, and without revision filters.
type RangeStream struct {
	request   *pb.RangeRequest // the client's; the first chunk fixes its revision
	next      pb.RangeRequest  // the remaining range, and the next chunk's limit
	remaining int64            // keys that may still be sent; -1 for no limit
	sent      int64
	headerRev int64 // the member's revision when the stream began; 0 before the first chunk
	// sorted holds the unsent key-values if the order is not by key.
	sorted       *mvcc.RangeResult
	targetBytes  int
	done         bool
	first        Chunk // read with the view that the call waited for
	firstPending bool  // Read has not returned first yet
	repairWait   repairWait
	reservation  *reservation // of the call that opened the stream, or nil
	pacer        *mvcc.Pacer  // likewise
}

// OpenRangeStream starts a stream and reads its first chunk (KV.RangeStream). As in etcd, a learner
// refuses it even if it is serializable.
var OpenRangeStream = Unary[*pb.RangeRequest, *RangeStream]{
	Method: pb.KV_RangeStream_FullMethodName,
	Begin: func(_ Limits, r *pb.RangeRequest) (Step, error) {
		if err := logentry.CheckRange(r); err != nil {
			return Step{}, err
		}
		return Step{Need: Need{Kind: readKind(r.GetSerializable())}}, nil
	},
	Authorize: authorizeRange, EstimateCost: estimateRange,
	Finish: func(r *pb.RangeRequest, o Outcome) (s *RangeStream, err error) {
		if s, _, err = NewRangeStream(o.Limits, r); err != nil {
			return nil, err
		}
		s.reservation = o.reservation
		s.pacer = o.pacer
		s.first, err = s.Next(o.View)
		s.firstPending = true
		return s, err
	},
}

// Read returns the next chunk: first the one that OpenRangeStream read, then chunks from the newest
// local view. It can be retried after ErrMemoryWait.
func (s *RangeStream) Read(member Local) (Chunk, error) {
	if s.firstPending {
		c := s.first
		s.first = Chunk{}
		s.firstPending = false
		return c, nil
	}
	v := member.AcquireView()
	defer v.Release()
	return s.Next(v)
}

// Sent releases the memory of a chunk. A sorted stream keeps that of the whole range.
func (s *RangeStream) Sent() {
	if s.sorted == nil {
		s.reservation.release()
	}
}

// Await returns the wait for a repair if Read failed on a damaged value. Read can continue after
// that wait. Any other error ends the stream.
func (s *RangeStream) Await(err error) (Need, bool) {
	need, wait := s.repairWait.needFor(err)
	s.done = !wait
	return need, wait
}

// NewRangeStream validates the request. It also returns the need for the first chunk's view:
// Linearize, or Work if a local view suffices. Its errors are those of Range.
func NewRangeStream(l Limits, r *pb.RangeRequest) (*RangeStream, Kind, error) {
	if err := logentry.CheckRange(r); err != nil {
		return nil, Finished, err
	}
	s := &RangeStream{remaining: -1, targetBytes: cmp.Or(l.StreamBytes, l.MaxRequestBytes), request: proto.CloneOf(r)}
	s.next.Key, s.next.RangeEnd, s.next.KeysOnly = r.GetKey(), r.GetRangeEnd(), r.GetKeysOnly()
	s.next.MinModRevision, s.next.MaxModRevision = r.GetMinModRevision(), r.GetMaxModRevision()
	s.next.MinCreateRevision, s.next.MaxCreateRevision = r.GetMinCreateRevision(), r.GetMaxCreateRevision()
	s.next.Limit = int64(cmp.Or(l.StreamKeys, 10))
	if n := r.GetLimit(); n > 0 {
		s.remaining = n
		s.next.Limit = min(n, s.next.Limit)
	}
	return s, readKind(r.GetSerializable()), nil
}

// inKeyOrder reports whether the response is in ascending key order.
func (s *RangeStream) inKeyOrder() bool {
	return s.request.GetSortTarget() == pb.RangeRequest_KEY && s.request.GetSortOrder() != pb.RangeRequest_DESCEND
}

// filtered reports whether the request has revision filters, which the count ignores.
func (s *RangeStream) filtered() bool {
	return s.next.MinModRevision != 0 || s.next.MaxModRevision != 0 || s.next.MinCreateRevision != 0 || s.next.MaxCreateRevision != 0
}

// Done reports whether the last chunk was read, or an error ended the stream.
func (s *RangeStream) Done() bool { return s.done && !s.firstPending }

var markStreamCompacted = mark.Rare("a range's revision is compacted while the range is being streamed")

// Next reads the next chunk from v, the member's newest view. For the first chunk, v must meet the
// need from NewRangeStream. The chunk stays valid after v is released. Errors include
// ErrGRPCCompacted and ErrGRPCFutureRev.
func (s *RangeStream) Next(v *statemachine.View) (Chunk, error) {
	if s.done {
		panic("call: RangeStream.Next called after the last chunk")
	}
	if s.headerRev == 0 {
		s.headerRev = v.Revision()
		if s.request.Revision <= 0 {
			s.request.Revision = s.headerRev
		}
		s.next.Revision = s.request.Revision
	}
	c, err := s.read(v)
	markStreamCompacted.HitIf(err != nil && s.sent > 0 && s.pacer.Err() == nil)
	s.done = c.Last || err != nil && err != ErrMemoryWait
	return c, err
}

func (s *RangeStream) read(v *statemachine.View) (Chunk, error) {
	switch {
	case s.request.CountOnly:
		n, err := s.count(v, s.request.Key)
		return Chunk{Last: true, Revision: s.headerRev, Count: n}, err
	case s.inKeyOrder():
		return s.readInKeyOrder(v)
	default:
		return s.readSorted(v)
	}
}

// readInKeyOrder reads the next chunk of a stream in ascending key order.
func (s *RangeStream) readInKeyOrder(v *statemachine.View) (Chunk, error) {
	result, err := v.Paced(s.pacer).RangePart(&s.next, 2*s.targetBytes)
	if err == nil {
		err = s.reservation.reserveRange(result, false, false)
	}
	if err == nil {
		err = result.Load()
	}
	if err != nil {
		return Chunk{}, err
	}
	n := int64(result.Len())
	s.sent += n
	if s.remaining >= 0 {
		s.remaining -= n
	}
	if result.More {
		s.next.Key = append(result.KeyValue(result.Len()-1).GetKey(), 0)
	}
	if result.More && s.remaining != 0 {
		s.growLimit(n, result.Size())
		return Chunk{Result: result}, nil
	}
	c := Chunk{Result: result, Last: true, Revision: s.headerRev, Count: s.sent, More: result.More}
	switch {
	case s.filtered(): // the count ignores the filters
		c.Count, err = s.count(v, s.request.Key)
	case result.More:
		c.Count, err = s.count(v, s.next.Key)
		c.Count += s.sent
	}
	if err != nil {
		return Chunk{}, err
	}
	return c, nil
}

// readSorted takes the next chunk from the sorted range, which the first call reads.
func (s *RangeStream) readSorted(v *statemachine.View) (Chunk, error) {
	if s.sorted == nil {
		all, err := v.Paced(s.pacer).Range(s.request)
		if err == nil {
			err = s.reservation.reserveRange(all, false, false)
		}
		if err == nil {
			err = all.Load() // later chunks outlive the view
		}
		if err != nil {
			return Chunk{}, err
		}
		s.sorted = all
	}
	result := s.sorted.Take(s.next.Limit, 2*s.targetBytes)
	if s.sorted.Len() > 0 {
		s.growLimit(int64(result.Len()), result.Size())
		return Chunk{Result: result}, nil
	}
	return Chunk{Result: result, Last: true, Revision: s.headerRev, Count: s.sorted.Count, More: s.sorted.More}, nil
}

// count returns the number of keys in the range, starting at from.
func (s *RangeStream) count(v *statemachine.View, from []byte) (int64, error) {
	res, err := v.Paced(s.pacer).Range(&pb.RangeRequest{
		Key: from, RangeEnd: s.request.RangeEnd, Revision: s.request.Revision, CountOnly: true,
	})
	if err != nil {
		return 0, err
	}
	return res.Count, nil
}

// growLimit sets the next chunk's limit after a chunk of n keys and size bytes.
func (s *RangeStream) growLimit(n int64, size int) {
	if size < s.targetBytes/2 {
		n *= 2
	}
	s.next.Limit = n
	if s.remaining > 0 {
		s.next.Limit = min(n, s.remaining)
	}
}

// Chunk is one response of a RangeStream.
type Chunk struct {
	// Result has the chunk's key-values; ignore its counts. It is nil for a count-only request.
	Result *mvcc.RangeResult
	// Last marks the final chunk. Only that one sets the following fields.
	Last     bool
	Revision int64 // of the header
	Count    int64 // keys in the whole range
	More     bool  // the request's limit truncated the range
}

// Response returns the chunk as a protobuf message. st is the member's status.
func (c *Chunk) Response(st node.Status) *pb.RangeStreamResponse {
	resp := &pb.RangeResponse{}
	if c.Result != nil {
		resp.Kvs = c.Result.Response().GetKvs()
	}
	if c.Last {
		resp.Header = newHeader(st, c.Revision)
		resp.Count = c.Count
		resp.More = c.More
	}
	return &pb.RangeStreamResponse{RangeResponse: resp}
}

// Field numbers of RangeStreamResponse and RangeResponse.
const (
	fieldRangeResponse = 1
	fieldHeader        = 1
	fieldMore          = 3
	fieldCount         = 4
)

// Framing returns the bytes before and after the key-values (RangeResult.AppendKVs) in the encoded
// RangeStreamResponse, so a transport can write the stored bytes directly.
func (c *Chunk) Framing(st node.Status) (before, after []byte) {
	kvsBytes := 0
	if c.Result != nil {
		kvsBytes = c.Result.Size()
	}
	var header []byte
	if c.Last {
		encoded, err := proto.Marshal(newHeader(st, c.Revision))
		if err != nil {
			panic("call: cannot encode a response header: " + err.Error())
		}
		header = pbfield.AppendMessage(nil, fieldHeader, encoded)
		after = pbfield.AppendInt(pbfield.AppendBool(nil, fieldMore, c.More), fieldCount, c.Count)
	}
	before = append(pbfield.BeginMessage(nil, fieldRangeResponse, len(header)+kvsBytes+len(after)), header...)
	return before, after
}

// Append appends the chunk as an encoded RangeStreamResponse, directly from the stored bytes.
func (c *Chunk) Append(dst []byte, st node.Status) []byte {
	before, after := c.Framing(st)
	dst = append(dst, before...)
	if c.Result != nil {
		dst = c.Result.AppendKVs(dst)
	}
	return append(dst, after...)
}

// Size returns an upper bound on the bytes that Append appends.
func (c *Chunk) Size() int {
	n := 128 // tags, lengths, header, count
	if c.Result != nil {
		n += c.Result.Size()
	}
	return n
}
