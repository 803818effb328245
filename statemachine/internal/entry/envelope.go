package entry

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// Envelope is all that is ever proposed: the payload of a log entry, or of a change of raft's configuration. It says whose proposal it is, so
// that it is applied at most once, and it has exactly one body: Requests, Change, Raise or Note.
// Its encoding, from format version 2 on:
//
//	byte    format version of the cluster when it was proposed
//	byte    kind of the body | 0x10: it has a trace | 0x20: it has callers | 0x40: it has a time
//	varint  proposer, incarnation, sequence
//	        trace: 16 bytes
//	        time: varint, in milliseconds since 1970
//	        callers: varint number of runs, and for each: varint requests, user, varint auth revision, and
//	        from format version 8 on their address
//	        body
//
//	1 batch       varint number of requests, and for each: varint length, etcdserverpb.InternalRaftRequest
//	2 change      byte kind, member, varint most learners
//	3 raise       nothing: to the version that the envelope begins with
//	4 note        history, varint shipped, byte ends; from format version 11 on
//
// Each request of a batch holds exactly one operation. Format version 1 is in legacy.go.
type Envelope struct {
	Origin

	// Callers say who asks for the requests of a batch, or for a change, as runs of requests in their order; those beyond the last run are nobody's.
	Callers []CallerRun
	// UnixMs is the proposer's time of day, in milliseconds since 1970; 0: it is not noted. Versions before
	// Authors have no place for it.
	UnixMs int64
	// Trace ties the proposal to what is told of it elsewhere; zero: nothing is.
	Trace TraceID

	// Requests are applied in order.
	Requests []*pb.InternalRaftRequest
	// Change, if not nil, is a change of the membership. It travels in a change of raft's configuration, never by itself.
	Change *MemberChange
	// Raise, if not zero, makes this the cluster's format version. It is encoded in that very version.
	Raise format.Version
	// Note, if not nil, says how the backups stand.
	Note *ShipNote

	// version is the format version that the envelope was read from.
	version format.Version
	// readAhead is what Machine.ReadAhead has found; looked up, never ranged over.
	readAhead map[*pb.InternalRaftRequest]*ReadSet
}

// Origin identifies a proposal: the member that proposed it, that member's incarnation (it grows with each start) and a
// sequence number, from 1 in each incarnation. The zero Origin is that of the entries that found a cluster.
type Origin struct {
	Proposer              MemberID
	Incarnation, Sequence uint64
}

// CallerRun says on whose behalf some requests, one after the other, are made.
type CallerRun struct {
	Requests uint64
	Caller
	// Address is where the client is. It is noted for people, and only from format version Authors on.
	Address string
}

// callerCursor goes over the callers of an envelope's requests.
type CallerCursor struct {
	runs []CallerRun
	used uint64 // requests of the first run
	// begins: the next request is not of the caller of the one before.
	begins bool
}

func NewCallerCursor(e *Envelope) *CallerCursor { return &CallerCursor{runs: e.Callers, begins: true} }

// next is the caller of the next request.
func (c *CallerCursor) Next() Caller {
	c.begins = false
	if len(c.runs) == 0 {
		return Caller{}
	}
	who := c.runs[0].Caller
	if c.used++; c.used == c.runs[0].Requests {
		c.runs, c.used, c.begins = c.runs[1:], 0, true
	}
	return who
}

// tellCallers moves what the requests say of their callers, and of their trace, into the envelope.
func (e *Envelope) tellCallers(address func(i int) string) {
	for i, r := range e.Requests {
		e.addCaller(CallerOf(r), address(i))
		e.takeTrace(r)
		r.Header = nil
	}
	if last := len(e.Callers) - 1; last >= 0 && e.Callers[last].Caller == (Caller{}) && e.Callers[last].Address == "" {
		e.Callers = e.Callers[:last]
	}
}

func (e *Envelope) addCaller(who Caller, address string) {
	if last := len(e.Callers) - 1; last >= 0 && e.Callers[last].Caller == who && e.Callers[last].Address == address {
		e.Callers[last].Requests++
		return
	}
	e.Callers = append(e.Callers, CallerRun{Requests: 1, Caller: who, Address: address})
}

// NewBatch is the envelope of requests that Sign may have signed. They belong to it.
func NewBatch(o Origin, requests []*pb.InternalRaftRequest) *Envelope {
	return NewNotedBatch(o, requests, 0, func(int) string { return "" })
}

// NewNotedBatch is NewBatch with what is noted for people: the time, in milliseconds since 1970, and where
// the client of each request is. Format versions before Authors have no place for that.
func NewNotedBatch(o Origin, requests []*pb.InternalRaftRequest, unixMs int64, address func(i int) string) *Envelope {
	e := &Envelope{Origin: o, Requests: requests, UnixMs: unixMs}
	e.tellCallers(address)
	return e
}

// NewChange is the envelope of a change of the members, for a cluster of a format version. Before Users a change has no caller.
func NewChange(o Origin, c *MemberChange, in format.Version) *Envelope {
	e := &Envelope{Origin: o, Change: c}
	if in >= format.Users && c.By != (Caller{}) {
		e.addCaller(c.By, "")
	}
	return e
}

// Kinds of bodies, and flags beside them. The numbers are on disk and on the wire.
const (
	bodyBatch = 1 + iota
	bodyChange
	bodyRaise
	bodyNote

	bodyMask    = 0x0f
	flagTrace   = 0x10
	flagCallers = 0x20
	flagTime    = 0x40
)

// envelopeSlab is how many decoded requests at most share one allocation.
const envelopeSlab = 64

// Encode writes the envelope in a format version: the cluster's, or, for a raise, the one that it raises to. It panics if a request cannot be encoded, for
// instance because a string in it is not UTF-8: nothing that came in over gRPC can be so.
func (e *Envelope) Encode(in format.Version) []byte {
	if e.Raise != 0 {
		in = e.Raise
	}
	if in.Parts().Envelope == format.Batches {
		return e.encodeLegacy()
	}
	authors := in.Parts().Envelope >= format.Authors
	out := append(make([]byte, 0, e.sizeAtMost()), byte(in), e.head(authors))
	out = e.Origin.append(out)
	if e.Trace != (TraceID{}) {
		out = append(out, e.Trace[:]...)
	}
	if authors && e.UnixMs > 0 {
		out = binary.AppendUvarint(out, uint64(e.UnixMs))
	}
	if len(e.Callers) > 0 {
		out = appendCallers(out, e.Callers, authors)
	}
	switch {
	case e.Raise != 0:
		return out
	case e.Change != nil:
		return e.Change.append(out)
	case e.Note != nil:
		return e.Note.append(out)
	}
	return appendRequests(out, e.Requests)
}

func appendCallers(out []byte, callers []CallerRun, addresses bool) []byte {
	out = binary.AppendUvarint(out, uint64(len(callers)))
	for _, c := range callers {
		out = codec.AppendString(binary.AppendUvarint(out, c.Requests), c.User)
		if out = binary.AppendUvarint(out, c.AuthRevision); addresses {
			out = codec.AppendString(out, c.Address)
		}
	}
	return out
}

// head is the byte that says what is in the envelope.
func (e *Envelope) head(authors bool) byte {
	b := byte(bodyBatch)
	switch {
	case e.Raise != 0:
		b = bodyRaise
	case e.Change != nil:
		b = bodyChange
	case e.Note != nil:
		b = bodyNote
	}
	if e.Trace != (TraceID{}) {
		b |= flagTrace
	}
	if len(e.Callers) > 0 {
		b |= flagCallers
	}
	if authors && e.UnixMs > 0 {
		b |= flagTime
	}
	return b
}

// sizeAtMost is about how long the encoding is; seldom more.
func (e *Envelope) sizeAtMost() int {
	size := 2 + 5*binary.MaxVarintLen64
	if e.Trace != (TraceID{}) {
		size += len(e.Trace)
	}
	for i := range e.Callers {
		size += len(e.Callers[i].User) + len(e.Callers[i].Address) + 4*binary.MaxVarintLen64
	}
	for _, r := range e.Requests {
		size += RequestSize(r) + binary.MaxVarintLen64
	}
	return size
}

// RequestSize is proto.Size, which takes long for a message of so many fields.
func RequestSize(r *pb.InternalRaftRequest) int {
	if isPlainPut(r) {
		return pbfield.IntSize(int64(r.ID)) + pbfield.MessageSize(sizeOfPut(r.Put))
	}
	if u, is := fieldsOfUpdate(r); is {
		txn, _, _, _ := u.sizes()
		return pbfield.MessageSize(txn)
	}
	return proto.Size(r)
}

func (o Origin) append(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, o.Proposer), o.Incarnation), o.Sequence)
}

func decodeOrigin(d *codec.Decoder) Origin {
	return Origin{Proposer: d.Uvarint(), Incarnation: d.Uvarint(), Sequence: d.Uvarint()}
}

func appendRequests(out []byte, requests []*pb.InternalRaftRequest) []byte {
	out = binary.AppendUvarint(out, uint64(len(requests)))
	for _, r := range requests {
		out = appendRequest(out, r)
	}
	return out
}

func appendRequest(out []byte, r *pb.InternalRaftRequest) []byte {
	if isPlainPut(r) {
		return appendPut(out, r)
	}
	if u, is := fieldsOfUpdate(r); is {
		return u.append(out)
	}
	out = binary.AppendUvarint(out, uint64(proto.Size(r)))
	out, err := proto.MarshalOptions{Deterministic: true, UseCachedSize: true}.MarshalAppend(out, r)
	if err != nil {
		panic(fmt.Sprintf("statemachine: a request cannot be encoded: %v", err))
	}
	return out
}

// Needs returns the format version in which an entry is written; 0 for one without content, such as raft's own. It looks at the first byte alone.
func Needs(data []byte) format.Version {
	if len(data) == 0 {
		return 0
	}
	return format.Version(data[0])
}

// OriginOf reads the origin of an encoded envelope without decoding its body. It is zero for an
// entry without content, and for one that this build can't read.
func OriginOf(data []byte) Origin {
	version := Needs(data)
	if version < format.Oldest || version > format.Newest {
		return Origin{}
	}
	d := codec.NewDecoder(data[1:])
	if version.Parts().Envelope != format.Batches {
		d.Byte() // the head
	}
	origin := decodeOrigin(d)
	if d.Failed() {
		return Origin{}
	}
	return origin
}

// Decode reads what Encode wrote, up to a format version that is known. It fails with a format.NewerError for a later one. The requests may
// share memory with data, which must not change after.
func Decode(data []byte, known format.Version) (*Envelope, error) {
	return decode(data, known, nil)
}

func decode(data []byte, known format.Version, s *Scratch) (*Envelope, error) {
	version := Needs(data)
	switch {
	case version > known:
		return nil, &format.NewerError{What: "the entry", Version: version, Known: known}
	case version < format.Oldest:
		return nil, errors.New("statemachine: an entry without a format version")
	case version.Parts().Envelope == format.Batches:
		return decodeLegacy(data)
	}
	d := codec.NewDecoder(data[1:])
	head := d.Byte()
	e := &Envelope{version: version, Origin: decodeOrigin(d)}
	if head&flagTrace != 0 {
		d.Fill(e.Trace[:])
	}
	flags := byte(bodyMask | flagTrace | flagCallers)
	authors := version.Parts().Envelope >= format.Authors
	if authors {
		flags |= flagTime
	}
	if head&flags&flagTime != 0 {
		if e.UnixMs = int64(d.Uvarint()); e.UnixMs <= 0 {
			d.Fail()
		}
	}
	if head&flagCallers != 0 {
		e.Callers = decodeCallers(d, authors)
	}
	if d.Failed() || head&^flags != 0 || head&flagTrace != 0 && e.Trace == (TraceID{}) {
		return nil, fmt.Errorf("statemachine: envelope header: %w", codec.ErrMalformed)
	}
	switch head & bodyMask {
	case bodyBatch:
		return e, e.decodeRequests(d, s)
	case bodyChange:
		c := decodeMemberChange(d)
		e.Change = &c
	case bodyRaise:
		e.Raise = version
	case bodyNote:
		if e.Note = decodeShipNote(d); version < format.Backups {
			d.Fail()
		}
	default:
		return nil, fmt.Errorf("statemachine: envelope body of type %d: %w", head&bodyMask, codec.ErrMalformed)
	}
	// In format version 2 only requests had callers.
	if d.Err() != nil || len(e.Callers) > 0 && (e.Change == nil || version < format.Users) {
		return nil, fmt.Errorf("statemachine: envelope body: %w", codec.ErrMalformed)
	}
	return e, e.checkCallers()
}

func decodeCallers(d *codec.Decoder, addresses bool) []CallerRun {
	n := d.Uvarint()
	if n == 0 || n > uint64(len(d.Rest())) { // each takes a byte at least
		d.Fail()
		return nil
	}
	runs := make([]CallerRun, n)
	for i := range runs {
		runs[i] = CallerRun{Requests: d.Uvarint(), Caller: Caller{User: d.Text(), AuthRevision: d.Uvarint()}}
		if addresses {
			runs[i].Address = d.Text()
		}
	}
	return runs
}

// requestDecoder reads one level more than the decoder of a client's request, as the log wraps that
// in a message. Older builds have no MaxTxnDepth, so what they have proposed may need it.
var requestDecoder = proto.UnmarshalOptions{RecursionLimit: protowire.DefaultRecursionLimit + 1}

// decodeRequests reads the batch that the rest of d is. s may be nil.
func (e *Envelope) decodeRequests(d *codec.Decoder, s *Scratch) error {
	n := d.Uvarint()
	if d.Failed() || n > uint64(len(d.Rest())) { // each takes a byte at least
		return fmt.Errorf("statemachine: batch header: %w", codec.ErrMalformed)
	}
	e.Requests = make([]*pb.InternalRaftRequest, n)
	slab := s.take(len(e.Requests))
	for i := range e.Requests {
		body := d.Bytes()
		if d.Failed() {
			return fmt.Errorf("statemachine: request %d of %d in a batch: %w", i, n, codec.ErrMalformed)
		}
		if e.Requests[i] = decodeUpdate(body); e.Requests[i] != nil {
			continue
		}
		if len(slab) == 0 {
			slab = make([]putRequest, min(len(e.Requests)-i, envelopeSlab))
		}
		room := &slab[0]
		if e.Requests[i], slab = &room.request, slab[1:]; room.decode(body) {
			continue
		}
		if err := requestDecoder.Unmarshal(body, e.Requests[i]); err != nil {
			return fmt.Errorf("statemachine: request %d of %d in a batch: %w", i, n, err)
		}
	}
	if err := d.Err(); err != nil {
		return fmt.Errorf("statemachine: after the requests of a batch: %w", err)
	}
	return e.checkCallers()
}

// checkCallers holds the runs of callers to the number of requests.
func (e *Envelope) checkCallers() error {
	left := uint64(len(e.Requests))
	if e.Change != nil {
		left = 1
	}
	for _, c := range e.Callers {
		if c.Requests == 0 || c.Requests > left {
			return fmt.Errorf("statemachine: the callers of a batch of %d requests: %w", len(e.Requests), codec.ErrMalformed)
		}
		left -= c.Requests
	}
	return nil
}

func (c *CallerCursor) AtRunStart() bool { return c.begins }

func (c *CallerCursor) Peek() (user, address string) {
	if len(c.runs) == 0 {
		return "", ""
	}
	return c.runs[0].User, c.runs[0].Address
}

func VersionOf(e *Envelope) format.Version { return e.version }

func LocalReadSet(e *Envelope, r *pb.InternalRaftRequest) *ReadSet { return e.readAhead[r] }

func SetLocalReadSet(e *Envelope, r *pb.InternalRaftRequest, rs *ReadSet) {
	if e.readAhead == nil {
		e.readAhead = map[*pb.InternalRaftRequest]*ReadSet{}
	}
	e.readAhead[r] = rs
}
