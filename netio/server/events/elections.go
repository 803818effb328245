package events

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// The ranks of what a member knows about an election. The old leader knows its reason best.
const (
	rankLate     = iota // it has only found the leader in place
	rankElected         // it has seen the election, but not its cause
	rankInferred        // from the order of its role changes
	rankExited
	rankOwnReason
)

// reason is why a leader's term has ended. Its text follows the leader's name.
type reason struct {
	text    string
	rank    uint32
	problem bool
}

// election is a member's knowledge of the last leader.
type election struct {
	leader port.MemberID // 0 before the first
	term   uint64        // of that leader
	lost   bool          // no leader is known now
	reason reason
	// reasonAt is when the reason was offered.
	reasonAt time.Time
}

// explain offers a reason for the next change of leader.
func (e *election) explain(r reason) {
	if r.rank >= e.reason.rank {
		e.reason = r
		e.reasonAt = time.Now()
	}
}

// observer records elections.
type observer struct {
	core.Observer
	list   *List
	self   port.MemberID
	config *config.Member
}

// Observer returns an observer of member self, which forwards all calls to next.
func (l *List) Observer(self port.MemberID, c *config.Member, next core.Observer) core.Observer {
	return &observer{Observer: next, list: l, self: self, config: c}
}

// RoleChanged implements core.Observer.
func (o *observer) RoleChanged(s core.RaftState) {
	o.Observer.RoleChanged(s)
	o.list.mu.Lock()
	defer o.list.mu.Unlock()
	e := &o.list.election
	if e.leader != 0 && !e.lost && (s.Leader != e.leader || s.Term != e.term) {
		if time.Since(e.reasonAt) > o.config.ElectionTimeout {
			e.reason = reason{} // it has come to nothing, as a transfer does after that time
		}
		e.explain(o.infer(s, e))
		e.lost = true
	}
	if s.Leader == 0 {
		return
	}
	if s.Term != e.term {
		o.list.add(o.elected(s, e))
	}
	*e = election{leader: s.Leader, term: s.Term}
}

// infer explains the first role change after a leader. With pre-vote, a member that misses its
// leader keeps its term, so only a transfer makes it a candidate at once.
func (o *observer) infer(s core.RaftState, e *election) reason {
	switch {
	case s.Term == e.term && e.leader == o.self:
		return reason{"lost contact with a quorum", rankInferred, true}
	case s.Term == e.term:
		return reason{"was silent for an election timeout", rankInferred, true}
	case s.Role == core.Candidate && o.config.PreVote:
		return reason{"handed leadership over", rankInferred, false}
	}
	return reason{}
}

func (o *observer) elected(s core.RaftState, e *election) *inspectpb.Event {
	event := &inspectpb.Event{Kind: "leader", Key: fmt.Sprint("leader ", s.Term, mention(s.Leader)),
		Text: fmt.Sprintf("%s was elected leader in term %d", mention(s.Leader), s.Term),
		Rank: rankElected}
	switch {
	case e.leader == 0 && s.Leader != o.self:
		event.Text = fmt.Sprintf("%s leads term %d", mention(s.Leader), s.Term)
		event.Rank = rankLate
	case e.reason.text != "":
		event.Text += fmt.Sprintf(": %s %s", mention(e.leader), e.reason.text)
		event.Problem = e.reason.problem
		event.Rank = e.reason.rank
	}
	return event
}
