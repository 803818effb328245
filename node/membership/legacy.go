package membership

import (
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file has the rules for a cluster that began before data format 13. It has no history id, and
// a member that was added before that format has no disk id, whatever the format is now. So the
// rules rely on the peers' records:
//
//   - An empty member exits if a peer knows that it has participated.
//   - Otherwise the leader admits it by an entry of its own term. That entry is committed without
//     the member, so every later leader has all that an earlier disk of it may have acknowledged.
//     The member starts in that term as if it had voted, so it cannot vote twice.
//   - A restored cluster is kept apart by its range of terms, its era.
//   - A member whose repair began before that format is a learner, and requests its own promotion.

// unrecordedLineage returns the lineage of a response to which these rules apply.
func unrecordedLineage() Lineage { return Lineage{Initialized: true, Verdict: identity.Unrecorded} }

// receiveLegacy handles the response of a peer to which the old rules apply.
func (b *Bootstrap) receiveLegacy(from port.MemberID, resp ProbeResp) {
	switch {
	case b.base != 0: // a restored member starts at once, in its era
	case resp.Known:
		b.halt(from)
	case resp.AdmittedAt != 0:
		b.env.Log(port.Info, "the cluster is already bootstrapped, and has not seen this member "+
			"before: joining it", "leader", from, "term", resp.Term, "entry", resp.AdmittedAt)
		b.initLegacyLog(resp.Term, resp.AdmittedAt)
	case resp.Bootstrapped:
		b.recordExistingCluster(from)
	}
}

var markVoteForgotten = mark.Rare(
	"a member starts its log in a term in which it may have voted on a lost disk")

// initLegacyLog initializes a log without a history id, in a term in which this member cannot vote.
// admittedAt is the index of the admission entry.
func (b *Bootstrap) initLegacyLog(term, admittedAt uint64) {
	entries := initialEntries(b.env.Config().Bootstrap)
	setPositions(entries, 1, core.FirstTerm)
	hs := b.hardState(len(entries))
	hs.Term = &term
	if term > core.FirstTerm {
		markVoteForgotten.Hit()
		hs.Vote = new(uint64(b.env.ID()))
	}
	// Choose an incarnation that no forgotten run of this member can have reached, so that its
	// requests in flight are not mistaken for those of this run.
	var incarnation uint64
	if admittedAt > b.env.Incarnation() {
		incarnation = admittedAt
	}
	b.initLog(identity.Genesis{}, hs, entries, incarnation)
}

// admitUnrecorded completes the response to a member that was added before data format 13.
func (a *Admission) admitUnrecorded(from port.MemberID, resp *ProbeResp) {
	resp.Known = a.HasStarted(from)
	switch {
	case resp.Known || a.env.Stopping():
	case a.isOnlyOtherVoter(from):
		resp.AdmittedAt = a.log.LastIndex() + 1
	case a.env.Role() == core.Leader:
		resp.AdmittedAt = a.admitByEntry(from, resp.RunID)
		resp.Term = a.env.Term()
	}
}

var markAdmittedByPair = mark.Staged(
	"the only other voter of a cluster of two admits an uninitialized member")

// isOnlyOtherVoter reports whether this member and the uninitialized one are the only voters. No
// admission entry can be committed then, but none is needed: every quorum included this member, so
// it has all that the other may have lost. This holds unless a membership change is committed but
// not applied here. Such a change needed both voters too, so it would be in this member's log.
//
// In a larger cluster the initialized members form a quorum once they are all up, because
// statemachine.Machine adds no voter while another has not started.
func (a *Admission) isOnlyOtherVoter(id port.MemberID) bool {
	voters := a.env.ConfState().GetVoters()
	if len(voters) != 2 || !slices.Contains(voters, uint64(id)) ||
		!slices.Contains(voters, uint64(a.env.ID())) {
		return false
	}
	applied, _ := a.env.Machine().Applied()
	if a.log.ConfChanges(applied, math.MaxUint64) > 0 {
		return false
	}
	markAdmittedByPair.Hit()
	return true
}

// admissionEntry is an entry that a leader proposes in its own term, after it has received a probe.
// It is committed by a quorum without the uninitialized member, so every later leader has it.
type admissionEntry struct {
	runID uint64 // Probe.RunID
	term  uint64
	index uint64 // 0 until the entry is applied
}

var (
	markAdmissionFailed   = mark.Rare("a leader's admission entry fails, or its term ends first")
	markAdmissionRepeated = mark.Staged(
		"an admission entry is proposed again for a new process or in a new term")
)

// admitByEntry returns the index of a member's admission entry, and proposes it if necessary. It
// returns 0 until the entry is applied, at which point the member is notified. The member does not
// participate before that, so it is not part of the quorum that commits the entry.
func (a *Admission) admitByEntry(id port.MemberID, life uint64) uint64 {
	entry := a.entries[id]
	if entry != nil && entry.runID == life && entry.term == a.env.Term() {
		return entry.index
	}
	markAdmissionRepeated.HitIf(entry != nil)
	entry = &admissionEntry{runID: life, term: a.env.Term()}
	if a.entries == nil {
		a.entries = make(map[port.MemberID]*admissionEntry)
	}
	a.entries[id] = entry
	a.env.Log(port.Info, "admitting an initial member that has an empty data directory and is not "+
		"known to have participated", "member", id)
	// An empty checkpoint changes nothing. It only yields an entry of this term, and a callback.
	noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
	a.proposer.ProposeInTerm(noop, func(applied core.Applied, _ error) {
		switch {
		case a.entries[id] != entry:
		case applied.Index == 0 || a.env.Role() != core.Leader || a.env.Term() != entry.term:
			markAdmissionFailed.Hit()
			delete(a.entries, id) // the member probes again
		case !a.HasStarted(id):
			entry.index = applied.Index
			resp := ProbeResp{
				RunID:        life,
				Lineage:      unrecordedLineage(),
				Bootstrapped: true,
				Term:         entry.term,
				AdmittedAt:   entry.index,
			}
			a.ports.Network.Send(id, port.Urgent, resp.Encode())
		}
	})
	return 0
}

var markNoInitializedQuorum = mark.Rare(
	"a removal is rejected because the initialized voters would not form a quorum")

// checkInitializedQuorum rejects the removal of a voter if the initialized voters would not form a
// quorum after it, even without Change.Strict. In etcd it suffices to start the other voters. Here
// a leader must admit them, and none could be elected. Two voters are exempt: one admits the other.
//
// Only the remaining voters count, as a lagging member may not know that the removed one has run.
func (ch *Changes) checkInitializedQuorum(c *logentry.MemberChange) error {
	initialized := func(id uint64) bool {
		return port.MemberID(id) == ch.env.ID() || ch.hasStarted(port.MemberID(id))
	}
	voters := ch.env.ConfState().GetVoters()
	if c.Kind != logentry.Remove || !slices.Contains(voters, c.Member.ID) {
		return nil
	}
	remaining := len(voters) - 1
	uninitialized := 0
	for _, id := range voters {
		if id != c.Member.ID && !initialized(id) {
			uninitialized++
		}
	}
	if uninitialized < 2 || remaining-uninitialized > remaining/2 {
		return nil
	}
	markNoInitializedQuorum.Hit()
	return statemachine.ErrNotEnoughStarted
}

// promotionRetryTicks is the delay between two requests of a learner for its own promotion. The
// leader rejects them while the learner lags.
const promotionRetryTicks = 5

var markPromotionFailed = mark.Staged("a repaired member's request for its own promotion fails")

// maybeRequestPromotion requests the promotion of a learner that has replaced a voter, once it
// serves clients.
func (s *Startup) maybeRequestPromotion() {
	if !s.env.Config().ClaimVote || !s.joined || s.promoted || s.inflight ||
		s.env.Stopping() || s.env.Err() != nil {
		return
	}
	s.retryIn--
	if s.retryIn > 0 || s.ports.Serves != nil && !s.ports.Serves() {
		return
	}
	promotion := Change{
		MemberChange: logentry.MemberChange{
			Kind:   logentry.Promote,
			Member: logentry.MemberInfo{ID: uint64(s.env.ID())},
			By:     statemachine.MemberCaller,
		},
		Strict: s.env.Config().StrictReconfig,
	}
	s.inflight = true
	s.attempts++
	s.retryIn = promotionRetryTicks
	s.requestChange(promotion, func(_ core.Applied, err error) {
		s.inflight = false
		s.promoted = err == nil || errors.Is(err, rpctypes.ErrGRPCMemberNotLearner)
		markPromotionFailed.HitIf(!s.promoted)
		if !s.promoted && s.attempts&(s.attempts-1) == 0 { // log at powers of two only
			s.env.Log(port.Info, "this member was repaired, and is not a voting member yet",
				"error", err)
		}
	})
}

// RejectEra records the era of a Raft message, and reports whether it must be dropped because it
// would move this member to a later era. Messages of earlier eras are harmless, because their terms
// are lower. Raft responds to them, which moves a member that an older build has restored to this
// era.
func (h *History) RejectEra(from port.MemberID, msg *raftpb.Message) bool {
	if h.id != 0 || msg.GetTerm() == 0 { // a request that is forwarded to the leader has no term
		return false
	}
	own := h.env.Raft().BasicStatus().GetTerm()
	if core.EraOf(msg.GetTerm()) == core.EraOf(own) || h.log.LastTerm() <= core.FirstTerm {
		delete(h.foreign, from)
		return false
	}
	h.recordForeign(from)
	return msg.GetTerm() > own
}
