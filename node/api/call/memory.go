package call

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/mvcc"
)

// Reserver holds the memory for one call's response. Package serve implements it with its budget.
type Reserver interface {
	// Reserve replaces the call's reservation. It is called before the response is built, and
	// before a write is proposed. Its error is ErrMemoryWait, or a refusal for the client.
	Reserve(bytes int64, write bool) error
	// Release releases the call's reservation.
	Release()
}

// ErrMemoryWait reports that a Reserver has queued the call. The step that needed the memory has
// had no effect, and is repeated after the wait. Clients never see this error.
var ErrMemoryWait = errors.New("call: waiting for memory")

// ErrMemory refuses a request whose response cannot fit into memory. It has had no effect.
var ErrMemory = status.Error(codes.ResourceExhausted, "detcd: this member is short of memory: "+
	"read fewer keys at a time (limit, or RangeStream), or use another member")

// ErrStreamMemory refuses a stream. Clients reopen a stream after this code, but not after that of
// ErrMemory.
var ErrStreamMemory = status.Error(codes.Unavailable, "detcd: this member has no memory for "+
	"another stream: retry, or use another member")

// Thresholds of the gRPC encoding of key-values, which determines a response's memory.
const (
	// ZeroCopyThreshold is the zero-copy threshold. If the key-values of a response have at least
	// this mean size, they are sent without a copy. Copying smaller ones is cheaper than tracking
	// them.
	ZeroCopyThreshold = 512
	// ChunkedThreshold is the incremental encoding threshold. A range response of at least this
	// size whose key-values are copied is encoded while it is sent, in pieces of about ChunkBytes.
	ChunkedThreshold, ChunkBytes = 4 << 20, 128 << 10
	// sharedOverheadBytes is the cost of tracking one key-value that is sent without a copy.
	sharedOverheadBytes = 88
	// compressorBytes is the state of gzip, which a response of several pieces holds between them.
	compressorBytes = 1 << 20
)

const (
	// defaultLargeResponseBytes is the default of Limits.LargeResponseBytes.
	defaultLargeResponseBytes = 1 << 20
	// maxBriefValues is how many stored values a write may load, by key, as Inline work.
	maxBriefValues = 2
)

// reservation is the memory of one call's response. A nil reservation allows everything.
type reservation struct {
	reserver Reserver
	copies   int64 // Caller.Copies
	// reserved is set if the current attempt at the response has requested memory.
	reserved bool
}

// ReserveFrom makes the call reserve its response's memory from r. It must be called before Begin.
func (p *Pending[Req, Resp]) ReserveFrom(r Reserver) { p.reservation.reserver = r }

func (res *reservation) metered() bool { return res != nil && res.reserver != nil }

// reserve reserves memory for a response. size is its encoded size, and bytes its memory without
// transport copies.
func (res *reservation) reserve(size, bytes int64, write bool) error {
	if !res.metered() {
		return nil
	}
	res.reserved = true
	if res.copies > 0 && size > ChunkBytes {
		bytes += compressorBytes
	}
	return res.reserver.Reserve(bytes+res.copies*size, write)
}

func (res *reservation) release() {
	if res.metered() {
		res.reserver.Release()
	}
}

// reserveMessage is for a response that is built as a message, and then encoded.
func (res *reservation) reserveMessage(size int64) error { return res.reserve(size, 2*size, false) }

// reserveRange reserves memory for key-values that are not loaded yet. A Range response may be
// encoded in pieces (allowPieces), and may stay compressed until then (packed). A chunk of a
// RangeStream does neither.
func (res *reservation) reserveRange(r *mvcc.RangeResult, allowPieces, packed bool) error {
	if !res.metered() {
		return nil
	}
	size, n := int64(r.Size()), int64(r.Len())
	f := r.Footprint(packed)
	switch shared := f.Stored && n > 0 && size/n >= ZeroCopyThreshold; {
	case f.Packed || allowPieces && !shared && size >= ChunkedThreshold:
		f.Bytes += 2*ChunkBytes + f.Largest
	case shared && size > ChunkBytes/4:
		f.Bytes += n * sharedOverheadBytes
	default:
		f.Bytes += size
	}
	return res.reserve(size, f.Bytes, false)
}

// reserveResponse reserves memory for a read's response after it is built. It is for reads whose
// responses are usually small.
func (p *Pending[Req, Resp]) reserveResponse() error {
	k := p.step.Kind
	if !p.reservation.metered() || p.reservation.reserved || k != Work && k != Linearize && k != TimeToLive {
		return nil
	}
	m, ok := any(p.response).(proto.Message)
	if !ok {
		return nil
	}
	err := p.reservation.reserveMessage(int64(proto.Size(m)))
	if err != nil {
		var zero Resp
		p.response = zero
	}
	return err
}

// reserveForValues reserves memory for the values that a write loads. After the apply it is too
// late.
func (p *Pending[Req, Resp]) reserveForValues() (bytes int64, _ error) {
	v := p.member.AcquireView()
	defer v.Release()
	bytes, err := v.Paced(p.outcome.pacer).EstimateMemory(p.step.Request)
	if err != nil {
		return 0, p.canceledRead()
	}
	return bytes, p.reservation.reserve(bytes, 2*bytes, true)
}

// largeResponseBytes returns LargeResponseBytes or its default.
func (l *Limits) largeResponseBytes() int {
	if l.LargeResponseBytes > 0 {
		return l.LargeResponseBytes
	}
	return defaultLargeResponseBytes
}
