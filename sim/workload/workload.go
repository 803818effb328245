// Package workload generates the requests of simulated clients: all KV and maintenance requests,
// over few keys, so that clients conflict. It depends on the API's types, not on members.
//
// Each field is drawn independently over its whole range, with a bias to edge cases
// (distribution.go, keys.go), so that all combinations occur. Invalid and no-op values are rare in
// each field, so most requests are still useful. fields.go lists all fields of the API.
//
// All keys of a request are in one group, so that no write reaches the keys of other actors. Only
// reads may span all keys.
//
// A Generator is not safe for concurrent use.
package workload

import (
	"bytes"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/world/prng"
)

// Mix is the distribution of a run's requests. The first fields are relative weights. Past is a
// range at an old revision, Stale a serializable one, and Stream a streamed one.
type Mix struct {
	Put, Get, Range, Delete, DeleteRange, Txn, Past, Stale, Compact, Grant, Revoke, Stream, Maintain int

	Groups, Keys int // groups of keys, and keys in each
	MaxValue     int // maximum value size, with rare exceptions; most are small
	MaxNesting   int // maximum nesting of transactions
	// MaxTxn and MaxRequest are the members' limits on operations per transaction and bytes per
	// request.
	MaxTxn, MaxRequest int
	// Alarms allows raising alarms, as an operator clears them.
	Alarms bool
}

// PickMix draws a mix.
func PickMix(s *prng.Source) Mix {
	m := Mix{Put: 30, Get: 25, Range: 10, Delete: 6, DeleteRange: 3, Txn: 16, Past: 4, Stale: 6, Compact: 2, Grant: 4, Revoke: 1, Stream: 3, Maintain: 3,
		Groups: 1 + s.Intn(3), Keys: 2 + s.Intn(6), MaxValue: 1500, MaxNesting: s.Intn(3), MaxTxn: 128, MaxRequest: 1536 << 10}
	switch s.Weighted([]int{4, 1, 1, 1, 1}) {
	case 1:
		m.Put = 100
		m.Get = 20
	case 2:
		m.Get = 80
		m.Range = 40
		m.Stale = 30
	case 3:
		m.Txn = 60
		m.Delete = 15
		m.DeleteRange = 10
	case 4:
		m.Compact = 10
		m.Past = 20
	}
	if s.Permille(250) {
		m.MaxValue = 6000 // more than a page: writes of many sectors
	}
	return m
}

// Streamed is a range request that is sent with KV.RangeStream.
type Streamed struct{ *pb.RangeRequest }

// Generator generates requests.
type Generator struct {
	mix Mix
	rng *prng.Source
	// plainRNG and alarmRNG are separate streams, so that their draws shift no other request.
	plainRNG, alarmRNG *prng.Source

	known       Known
	valueCount  uint64
	valuePrefix string
	// lastWatch is the last create request, or nil.
	lastWatch *pb.WatchCreateRequest
}

// New returns a generator that draws from s.
func New(mix Mix, s *prng.Source) *Generator {
	return &Generator{mix: mix, rng: s, plainRNG: s.Branch("plain ranges"), alarmRNG: s.Branch("alarms")}
}

// NameValues sets a prefix that makes this generator's values unique. By convention it is the
// client's number and a dot, as compares use the values of the first four clients.
func (g *Generator) NameValues(prefix string) { g.valuePrefix = prefix }

// Next returns a random request.
func (g *Generator) Next(known Known) proto.Message {
	g.known = known
	m, s := &g.mix, g.rng
	group := s.Intn(m.Groups)
	switch s.Weighted([]int{m.Put, m.Get, m.Range, m.Delete, m.DeleteRange, m.Txn, m.Past, m.Stale, m.Compact, m.Grant, m.Revoke, m.Stream, m.Maintain}) {
	case 0:
		return g.put(group)
	case 1:
		return g.get(group)
	case 2:
		req := g.rangeRequest(group, revisions)
		// Listing a prefix is the most common range.
		if g.plainRNG.Permille(400) {
			req = new(pb.RangeRequest)
			req.Key, req.RangeEnd = g.wholeGroup(group)
		}
		if s.Permille(30) {
			setAllKeys(req)
		}
		return req
	case 3:
		return &pb.DeleteRangeRequest{Key: g.key(group), PrevKv: s.Permille(500)}
	case 4:
		return g.deleteRange(group)
	case 5:
		return g.txn(group, m.MaxNesting)
	case 6:
		return g.rangeRequest(group, pastRevisions)
	case 7:
		stale := g.rangeRequest(group, revisions)
		stale.Serializable = true
		return stale
	case 8:
		return &pb.CompactionRequest{Revision: compactions.draw(g), Physical: s.Permille(500)}
	case 9:
		return &pb.LeaseGrantRequest{ID: leaseIDs.draw(g), TTL: leaseTTLs.draw(g)}
	case 10:
		return &pb.LeaseRevokeRequest{ID: revokedLeases.draw(g)}
	case 11:
		req := g.rangeRequest(group, streamedRevisions)
		if s.Permille(500) {
			setAllKeys(req)
		}
		return Streamed{req}
	}
	return g.maintenance()
}

// value returns a value of about size bytes. It is unique in the run, unless empty.
func (g *Generator) value(size int64) []byte {
	if size == 0 {
		return nil
	}
	g.valueCount++
	v := strconv.AppendUint([]byte(g.valuePrefix), g.valueCount, 10)
	for int64(len(v)) < size {
		v = append(v, byte('A'+len(v)%26))
	}
	return v
}

// Put returns a put in a random group.
func (g *Generator) Put() *pb.PutRequest { return g.put(g.rng.Intn(g.mix.Groups)) }

func (g *Generator) put(group int) *pb.PutRequest {
	s := g.rng
	p := &pb.PutRequest{Key: g.key(group), PrevKv: s.Permille(250), IgnoreValue: s.Permille(40), IgnoreLease: s.Permille(80)}
	if !p.IgnoreValue || s.Permille(50) {
		p.Value = g.value(valueSizes.draw(g))
	}
	if !p.IgnoreLease || s.Permille(50) {
		p.Lease = leases.draw(g)
	}
	return p
}

// get returns the most common request: a read of one key at the current revision.
func (g *Generator) get(group int) *pb.RangeRequest {
	return &pb.RangeRequest{Key: g.key(group), KeysOnly: g.rng.Permille(50), CountOnly: g.rng.Permille(30)}
}

// rangeRequest returns a range with random options.
func (g *Generator) rangeRequest(group int, revs distribution) *pb.RangeRequest {
	s := g.rng
	r := &pb.RangeRequest{Revision: revs.draw(g), Limit: limits.draw(g), Serializable: s.Permille(150), KeysOnly: s.Permille(100), CountOnly: s.Permille(80)}
	r.Key, r.RangeEnd = g.span(group)
	if s.Permille(350) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(drawEnum(s, 3)), pb.RangeRequest_SortTarget(drawEnum(s, 5))
	}
	if s.Permille(150) {
		r.MinModRevision, r.MaxModRevision = revisionFilters.draw(g), revisionFilters.draw(g)
		r.MinCreateRevision, r.MaxCreateRevision = revisionFilters.draw(g), revisionFilters.draw(g)
	}
	return r
}

// setAllKeys extends r to all keys.
func setAllKeys(r *pb.RangeRequest) {
	r.Key = []byte{0}
	r.RangeEnd = []byte{0}
}

// drawEnum draws one of an enum's n values or, rarely, an undefined one.
func drawEnum(s *prng.Source, n int) int {
	if s.Permille(8) {
		return n + s.Intn(5)
	}
	return s.Intn(n)
}

func (g *Generator) deleteRange(group int) *pb.DeleteRangeRequest {
	del := &pb.DeleteRangeRequest{PrevKv: g.rng.Permille(300)}
	del.Key, del.RangeEnd = g.span(group)
	return del
}

// txn returns a transaction with others nested up to depth.
func (g *Generator) txn(group, depth int) *pb.TxnRequest {
	t := &pb.TxnRequest{}
	for range comparisons.draw(g) {
		t.Compare = append(t.Compare, g.compare(group))
	}
	readOnly := g.rng.Permille(200)
	t.Success = g.ops(group, depth, readOnly)
	t.Failure = g.ops(group, depth, readOnly)
	return t
}

func (g *Generator) compare(group int) *pb.Compare {
	s := g.rng
	c := &pb.Compare{Key: g.key(group), Result: pb.Compare_CompareResult(drawEnum(s, 4)), Target: pb.Compare_CompareTarget(drawEnum(s, 5))}
	if s.Permille(150) {
		c.Key, c.RangeEnd = g.span(group)
	}
	target := c.Target
	if s.Permille(10) {
		target = pb.Compare_CompareTarget(s.Intn(6)) // a value for another target, or none
	}
	switch target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: versions.draw(g)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: comparedRevisions.draw(g)}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: comparedRevisions.draw(g)}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: []byte(strconv.Itoa(s.Intn(4)) + "." + strconv.FormatUint(1+s.Below(g.valueCount+1), 10))}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: comparedLeases.draw(g)}
	}
	return c
}

// ops returns a branch of a transaction.
func (g *Generator) ops(group, depth int, readOnly bool) []*pb.RequestOp {
	s := g.rng
	n := operations.draw(g)
	many := n > 4 // a branch may put no key twice, so only reads can be that many
	var ops []*pb.RequestOp
	var putKeys [][]byte
	for range n {
		op := &pb.RequestOp{}
		ops = append(ops, op)
		kind := s.Weighted([]int{50, 40, 10, 12, 1})
		if readOnly && (kind == 0 || kind == 2) || many {
			kind = 1
		}
		switch kind {
		case 0:
			p := g.put(group)
			if slices.ContainsFunc(putKeys, func(k []byte) bool { return bytes.Equal(k, p.Key) }) && !s.Permille(200) {
				// A duplicate put fails the transaction, so usually read instead.
				op.Request = &pb.RequestOp_RequestRange{RequestRange: g.get(group)}
				continue
			}
			putKeys = append(putKeys, p.Key)
			op.Request = &pb.RequestOp_RequestPut{RequestPut: p}
		case 3:
			if depth > 0 {
				op.Request = &pb.RequestOp_RequestTxn{RequestTxn: g.txn(group, depth-1)}
				continue
			}
			fallthrough
		case 1:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: g.rangeRequest(group, revisionsInTxn)}
		case 2:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.deleteRange(group)}
		}
	}
	return ops
}
