package replicas

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
)

// Headers holds what members say of themselves in the headers of their answers, whatever was asked:
//
//   - The cluster and the member are those that the client asked.
//   - One run of a member never goes back: neither its term nor its revision is older than what it had told before the call was made.
//   - The term is one that somebody has reached. Where the answer depends on a leader, it is not older than that of any leader who was elected before the call.
type Headers struct {
	Cluster    uint64           // to which members belong from now on
	maxTerm    uint64           // the newest term
	leaderTerm uint64           // the newest term that has had a leader
	lastHeader map[process]Told // by each run; looked up, never ranged
}

// firstTerm is the one in which a cluster's members begin.
const firstTerm = 1

// Told is the least that the header of an answer may say: see Headers.Ask.
type Told struct {
	cluster    uint64
	leaderTerm uint64
	term       uint64
	revision   int64
}

// Reached notes that some member is in a term, and whether it leads in it.
func (h *Headers) Reached(term uint64, isLeader bool) {
	h.maxTerm = max(h.maxTerm, term)
	if isLeader {
		h.leaderTerm = max(h.leaderTerm, term)
	}
}

// Ask returns the least that the answer may say to a call that is made now to a run of a member.
func (h *Headers) Ask(member, incarnation uint64) Told {
	t := h.lastHeader[process{member, incarnation}]
	t.cluster, t.leaderTerm = h.Cluster, h.leaderTerm
	return t
}

// Kind is what kind of answer a header belongs to.
type Kind struct {
	SameRun    bool // the run that answers had begun when the call was made
	Led        bool // the answer depends on a leader
	NoRevision bool // the service tells none
}

// Answer looks at the header of an answer from a run of a member. since is what Ask returned when the call was made.
func (h *Headers) Answer(member, incarnation uint64, got *pb.ResponseHeader, floor Told, kind Kind) *linearizability.Violation {
	violation := func(format string, args ...any) *linearizability.Violation {
		return linearizability.Broken("headers are true", nil, "member %x answers with the header {%s}: "+format,
			append([]any{member, linearizability.Text(got)}, args...)...).About(linearizability.Subject{Members: []uint64{member}})
	}
	switch {
	case got.GetClusterId() != floor.cluster && got.GetClusterId() != h.Cluster || got.GetMemberId() != member:
		return violation("that is another member, or another cluster")
	case got.GetRaftTerm() > max(h.maxTerm, firstTerm):
		return violation("no member has reached a term after %d", h.maxTerm)
	case kind.Led && got.GetRaftTerm() < floor.leaderTerm:
		return violation("there was a leader of term %d when it was asked", floor.leaderTerm)
	case kind.SameRun && got.GetRaftTerm() < floor.term:
		return violation("it had been in term %d when it was asked", floor.term)
	case kind.SameRun && !kind.NoRevision && got.GetRevision() < floor.revision:
		return violation("it had told of revision %d when it was asked", floor.revision)
	}
	if h.lastHeader == nil {
		h.lastHeader = make(map[process]Told)
	}
	proc := process{member, incarnation}
	t := h.lastHeader[proc]
	t.term, t.revision = max(t.term, got.GetRaftTerm()), max(t.revision, got.GetRevision())
	h.lastHeader[proc] = t
	return nil
}
