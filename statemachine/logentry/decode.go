package logentry

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
)

// slabLen is the maximum number of decoded requests that share one allocation.
var slabLen = mark.NewThreshold("entry.slabLen", 1, 64)

// requestDecoder allows one more nesting level than the decoder of client requests, because the log
// wraps each request in a message. Older builds do not enforce MaxTxnDepth, so their proposals may
// need that level.
var requestDecoder = proto.UnmarshalOptions{RecursionLimit: protowire.DefaultRecursionLimit + 1}

// Needs returns the format version of an encoded proposal, which is its first byte. It returns 0
// for an empty entry, such as those that Raft itself appends.
func Needs(data []byte) format.Version {
	if len(data) == 0 {
		return 0
	}
	return format.Version(data[0])
}

// OriginOf reads the origin of an encoded proposal without decoding its body. It returns zero for
// an empty entry, and for one that this build cannot read.
func OriginOf(data []byte) Origin {
	version := Needs(data)
	if version < format.Oldest || version > format.Newest {
		return Origin{}
	}
	d := codec.NewDecoder(data[1:])
	if version.Parts().Proposal != format.Batches {
		d.Byte() // skip the header
	}
	origin := decodeOrigin(d)
	if d.Failed() {
		return Origin{}
	}
	return origin
}

// Decode decodes the output of Proposal.Encode. It returns a format.NewerError if the format
// version is above known. The requests may share memory with data, which must not change
// afterwards.
func Decode(data []byte, known format.Version) (*Proposal, error) {
	return decode(data, known, nil)
}

// decode implements Decode. s may be nil.
func decode(data []byte, known format.Version, s *Scratch) (*Proposal, error) {
	version := Needs(data)
	switch {
	case version > known:
		return nil, &format.NewerError{What: "the entry", Version: version, Known: known}
	case version < format.Oldest:
		return nil, errors.New("statemachine: an entry without a format version")
	case version.Parts().Proposal == format.Batches:
		return decodeLegacy(data)
	}
	d := codec.NewDecoder(data[1:])
	header := d.Byte()
	e := &Proposal{version: version, Origin: decodeOrigin(d)}
	if header&flagTrace != 0 {
		d.Fill(e.Trace[:])
	}
	allowed := byte(bodyMask | flagTrace | flagCallers)
	authors := version.Parts().Proposal >= format.Authors
	if authors {
		allowed |= flagTime
	}
	if header&allowed&flagTime != 0 {
		e.UnixMs = int64(d.Uvarint())
		if e.UnixMs <= 0 {
			d.Fail()
		}
	}
	if header&flagGap != 0 && header&bodyMask == bodyBatch &&
		version.Parts().Proposal >= format.Gaps {
		allowed |= flagGap
		e.Gap = Gap{Last: int64(d.Uvarint()), Next: int64(d.Uvarint())}
		if e.Gap.Last < 1 || e.Gap.Next <= e.Gap.Last {
			d.Fail()
		}
	}
	if header&flagCallers != 0 {
		e.Callers = decodeCallers(d, authors)
	}
	if d.Failed() || header&^allowed != 0 || header&flagTrace != 0 && e.Trace == (TraceID{}) {
		return nil, fmt.Errorf("statemachine: envelope header: %w", codec.ErrMalformed)
	}
	switch header & bodyMask {
	case bodyBatch:
		return e, e.decodeRequests(d, s)
	case bodyChange:
		c := decodeMemberChange(d)
		e.Change = &c
	case bodyRaise:
		e.Raise = version
	case bodyNote:
		e.Note = decodeBackupNote(d, version)
		if version < format.Backups {
			d.Fail()
		}
	default:
		return nil, fmt.Errorf("statemachine: envelope body of type %d: %w",
			header&bodyMask, codec.ErrMalformed)
	}
	// In format version 2 only batches have callers.
	if d.Err() != nil || len(e.Callers) > 0 && (e.Change == nil || version < format.Users) {
		return nil, fmt.Errorf("statemachine: envelope body: %w", codec.ErrMalformed)
	}
	return e, e.checkCallers()
}

func decodeOrigin(d *codec.Decoder) Origin {
	return Origin{Proposer: d.Uvarint(), Incarnation: d.Uvarint(), Sequence: d.Uvarint()}
}

func decodeCallers(d *codec.Decoder, addresses bool) []CallerRun {
	n := d.Count()
	if n == 0 {
		d.Fail()
		return nil
	}
	runs := make([]CallerRun, n)
	for i := range runs {
		runs[i].Requests = d.Uvarint()
		runs[i].Caller = Caller{User: d.Text(), AuthRevision: d.Uvarint()}
		if addresses {
			runs[i].Address = d.Text()
		}
	}
	return runs
}

// decodeRequests decodes the rest of d as a batch. s may be nil.
func (e *Proposal) decodeRequests(d *codec.Decoder, s *Scratch) error {
	n := d.Count()
	if d.Failed() {
		return fmt.Errorf("statemachine: batch header: %w", codec.ErrMalformed)
	}
	e.Requests = make([]*pb.InternalRaftRequest, n)
	slab := s.alloc(len(e.Requests))
	for i := range e.Requests {
		body := d.Bytes()
		if d.Failed() {
			return fmt.Errorf("statemachine: request %d of %d in a batch: %w",
				i, n, codec.ErrMalformed)
		}
		if r := decodeTxnRequest(body); r != nil {
			e.Requests[i] = r
			continue
		}
		if len(slab) == 0 {
			slab = make([]putRequest, min(len(e.Requests)-i, slabLen.Get()))
		}
		slot := &slab[0]
		slab = slab[1:]
		e.Requests[i] = &slot.request
		isPut := slot.decode(body)
		if isPut {
			continue
		}
		err := requestDecoder.Unmarshal(body, e.Requests[i])
		if err != nil {
			return fmt.Errorf("statemachine: request %d of %d in a batch: %w", i, n, err)
		}
	}
	if err := d.Err(); err != nil {
		return fmt.Errorf("statemachine: after the requests of a batch: %w", err)
	}
	return e.checkCallers()
}

// checkCallers verifies that no caller run is empty, and that the runs do not exceed the requests.
func (e *Proposal) checkCallers() error {
	remaining := uint64(len(e.Requests))
	if e.Change != nil {
		remaining = 1
	}
	for _, c := range e.Callers {
		if c.Requests == 0 || c.Requests > remaining {
			return fmt.Errorf("statemachine: the callers of a batch of %d requests: %w",
				len(e.Requests), codec.ErrMalformed)
		}
		remaining -= c.Requests
	}
	return nil
}
