package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
)

// Proposal is the payload of every proposal: a normal Raft entry or a configuration change. Its
// Origin ensures that it is applied at most once. It has exactly one body: Requests, Change, Raise
// or Note.
//
// The encoding, from format version 2 on:
//
//	byte    the cluster's format version at the time of the proposal
//	byte    body type | 0x10 if it has a trace | 0x20 if it has callers | 0x40 if it has a time
//	        | 0x80 if it has a gap
//	varint  proposer, incarnation, sequence
//	        trace: 16 bytes
//	        time: varint Unix time in milliseconds
//	        gap: varint last and next revision; only for a batch, from format version 15 on
//	        callers: varint number of runs, and for each run: varint number of requests, user,
//	        varint auth revision and, from format version 8 on, the client address
//	        body
//
// The body types:
//
//	1 batch   varint number of requests, and for each: varint length, InternalRaftRequest
//	2 change  byte kind, member, varint learner limit
//	3 raise   empty; the new format version is the first byte of the proposal
//	4 note    history, varint uploaded, byte ends; from format version 11 on. From 14 on,
//	          Uploads follow. From 15 on: varint place, follows, varint reached
//
// Each request of a batch holds exactly one operation. legacy.go has format version 1.
type Proposal struct {
	Origin

	// Callers are the callers of the requests in order, or the caller of the change. Requests after
	// the last run are anonymous.
	Callers []CallerRun
	// UnixMs is the proposer's Unix time in milliseconds, or 0 if it is not recorded. It is encoded
	// from format version Authors on.
	UnixMs int64
	// Trace links the proposal to a distributed trace. Zero means none.
	Trace TraceID
	// Gap, unless zero, skips revisions before the requests. It needs format version Gaps.
	Gap Gap

	// Requests are applied in order.
	Requests []*pb.InternalRaftRequest
	// Change, if not nil, is a membership change. It is only proposed as part of a Raft
	// configuration change.
	Change *MemberChange
	// Raise, if not zero, upgrades the cluster to this format version. The proposal is encoded in
	// the new version.
	Raise format.Version
	// Note, if not nil, reports the progress of continuous backup.
	Note *BackupNote

	// version is the format version that the proposal was decoded from.
	version format.Version
	// localReadSets holds the read sets of SetLocalReadSet. It is never iterated.
	localReadSets map[*pb.InternalRaftRequest]*ReadSet
}

// Gap advances the revision from Last to Next. It has no effect at any other revision than Last, so
// only the first of several such proposals counts.
type Gap struct{ Last, Next int64 }

// Origin is the idempotency key of a proposal: the proposing member, its incarnation, and a
// sequence number. The incarnation grows with each process start, and the sequence number starts at
// 1 in each incarnation. The entries that bootstrap a cluster have the zero Origin.
type Origin struct {
	Proposer              MemberID
	Incarnation, Sequence uint64
}

// NewBatch returns a proposal that takes ownership of the requests. It moves the callers and trace
// IDs that Caller.Sign and TraceID.Attach recorded from the requests into the proposal.
func NewBatch(o Origin, requests []*pb.InternalRaftRequest) *Proposal {
	return NewNotedBatch(o, requests, 0, func(int) string { return "" })
}

// NewNotedBatch is like NewBatch, and also records audit data: the Unix time in milliseconds, and
// the client address of each request. Both are encoded from format version Authors on.
func NewNotedBatch(
	o Origin, requests []*pb.InternalRaftRequest, unixMs int64, address func(i int) string,
) *Proposal {
	e := &Proposal{Origin: o, Requests: requests, UnixMs: unixMs}
	e.extractHeaders(address)
	return e
}

// NewChange returns the proposal of a membership change for a cluster's format version. A change
// has a caller from format version Users on.
func NewChange(o Origin, c *MemberChange, in format.Version) *Proposal {
	e := &Proposal{Origin: o, Change: c}
	if in >= format.Users && c.By != (Caller{}) {
		e.addCaller(c.By, "")
	}
	return e
}

// VersionOf returns the format version that e was decoded from, or 0 if it was not decoded.
func VersionOf(e *Proposal) format.Version { return e.version }

// SetLocalReadSet attaches a read set that this member computed to one of e's requests. The read
// set is not encoded.
func SetLocalReadSet(e *Proposal, r *pb.InternalRaftRequest, rs *ReadSet) {
	if e.localReadSets == nil {
		e.localReadSets = map[*pb.InternalRaftRequest]*ReadSet{}
	}
	e.localReadSets[r] = rs
}

// LocalReadSet returns the read set that SetLocalReadSet attached to r, or nil.
func LocalReadSet(e *Proposal, r *pb.InternalRaftRequest) *ReadSet { return e.localReadSets[r] }

// extractHeaders moves the callers and trace IDs from the requests into the proposal.
func (e *Proposal) extractHeaders(address func(i int) string) {
	for i, r := range e.Requests {
		e.addCaller(CallerOf(r), address(i))
		e.extractTrace(r)
		r.Header = nil
	}
	if e.lastRunIs(Caller{}, "") {
		e.Callers = e.Callers[:len(e.Callers)-1]
	}
}

// addCaller records the caller of one more request.
func (e *Proposal) addCaller(caller Caller, address string) {
	if e.lastRunIs(caller, address) {
		e.Callers[len(e.Callers)-1].Requests++
		return
	}
	e.Callers = append(e.Callers, CallerRun{Requests: 1, Caller: caller, Address: address})
}

func (e *Proposal) lastRunIs(caller Caller, address string) bool {
	last := len(e.Callers) - 1
	return last >= 0 && e.Callers[last].Caller == caller && e.Callers[last].Address == address
}
