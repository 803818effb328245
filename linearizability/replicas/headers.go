package replicas

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// Headers checks the headers of all responses:
//
//   - The cluster and member ids are those that the client called.
//   - A process's term and revision are no older than any that it reported before the call.
//   - Some member has reached the term. If the response depends on a leader, the term is no older
//     than that of any leader elected before the call.
type Headers struct {
	Cluster    uint64 // the members' current cluster id
	maxTerm    uint64
	leaderTerm uint64                  // the highest term that has had a leader
	lastHeader map[process]HeaderFloor // never ranged
}

// firstTerm is the term in which a cluster's members start.
const firstTerm = 1

// HeaderFloor is the lower bound for a response header: see Headers.Floor.
type HeaderFloor struct {
	cluster    uint64
	leaderTerm uint64
	term       uint64
	revision   int64
}

// ObserveTerm records that some member is in a term, and whether it is the leader.
func (h *Headers) ObserveTerm(term uint64, isLeader bool) {
	h.maxTerm = max(h.maxTerm, term)
	if isLeader {
		h.leaderTerm = max(h.leaderTerm, term)
	}
}

// Floor returns the lower bound for the header of a call to a process that starts now.
func (h *Headers) Floor(member, incarnation uint64) HeaderFloor {
	t := h.lastHeader[process{member, incarnation}]
	t.cluster = h.Cluster
	t.leaderTerm = h.leaderTerm
	return t
}

// ResponseKind describes the response that a header belongs to.
type ResponseKind struct {
	SameProcess bool // the responding process had started before the call
	NeedsLeader bool // the response depends on a leader
	NoRevision  bool // the service reports no revision
}

// Check checks the header of a process's response. floor is Floor's result at the time of the call.
func (h *Headers) Check(member, incarnation uint64, got *pb.ResponseHeader, floor HeaderFloor, kind ResponseKind) *observed.Violation {
	violation := func(format string, args ...any) *observed.Violation {
		return observed.NewViolation("headers are true", nil, "member %x responds with the header {%s}: "+format,
			append([]any{member, observed.FormatMessage(got)}, args...)...).WithSubject(observed.Subject{Members: []uint64{member}})
	}
	switch {
	case got.GetClusterId() != floor.cluster && got.GetClusterId() != h.Cluster || got.GetMemberId() != member:
		return violation("the member id or cluster id is wrong")
	case got.GetRaftTerm() > max(h.maxTerm, firstTerm):
		return violation("no member has reached a term after %d", h.maxTerm)
	case kind.NeedsLeader && got.GetRaftTerm() < floor.leaderTerm:
		return violation("term %d had a leader before the call", floor.leaderTerm)
	case kind.SameProcess && got.GetRaftTerm() < floor.term:
		return violation("it had reported term %d before the call", floor.term)
	case kind.SameProcess && !kind.NoRevision && got.GetRevision() < floor.revision:
		return violation("it had reported revision %d before the call", floor.revision)
	}
	if h.lastHeader == nil {
		h.lastHeader = make(map[process]HeaderFloor)
	}
	proc := process{member, incarnation}
	t := h.lastHeader[proc]
	t.term, t.revision = max(t.term, got.GetRaftTerm()), max(t.revision, got.GetRevision())
	h.lastHeader[proc] = t
	return nil
}
