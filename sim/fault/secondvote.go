package fault

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

var markVoterCrashed = mark.New("a member loses its power when it has just given its vote")

// secondVote is a split vote that one voter decides. Two members ask for votes in the same term. The voter gives its vote to the first, loses its power, and is back
// when the second one asks. If the vote was not durable, both are elected.
type secondVote struct {
	run    *Injector
	chance *prng.Source
	voter  *cluster.Seat
	asks   [2]*cluster.Seat
	votes  [2]*letter // what they ask the voter, kept until it is their turn
	// known: the voter learns of the term before it is asked for its vote.
	known    bool
	released bool
	answered bool
	history  uint64 // the cluster's, for forged messages
}

// secondVotes have a voter crash right after it has given its vote, and another member ask for it in the same term.
func secondVotes(r *Injector, f *strike) bool {
	whenUndisturbed(r, func() { strikeSecondVote(r, f) })
	return true
}

// keepNoLetters has all messages leave.
func keepNoLetters(r *Injector) { r.keepsLetter = nil }

func strikeSecondVote(r *Injector, f *strike) {
	chance := f.course("second vote")
	v := &secondVote{run: r, chance: chance, voter: r.Leader(), known: chance.Permille(500)}
	v.history = v.voter.Process.Member.Status().HistoryID
	voters := r.Voters()
	n := chance.Intn(len(voters))
	for i, found := 0, 0; found < len(v.asks); i++ {
		if s := voters[(n+i)%len(voters)]; s != v.voter {
			v.asks[found] = s
			found++
		}
	}
	r.Story.Say("%s and %s are to ask for votes in one term, and %s to decide", v.asks[0].Name, v.asks[1].Name, v.voter.Name)
	r.keepsLetter = v.keeps
	for _, s := range v.asks {
		v.campaign(s)
	}
	r.After(time.Duration(r.Setup.Node.ElectionTicks)*r.Setup.Node.TickInterval*2, func() { keepNoLetters(r) })
}

// campaign has the leader tell a member to stand for election, as it does when it hands leadership over.
func (v *secondVote) campaign(s *cluster.Seat) {
	now := &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(v.voter.Peer.ID)), To: new(uint64(s.Peer.ID)), Term: new(v.voter.Process.Term)}
	v.voter.Host.Network().Send(s.Peer.ID, port.Urgent, encodeRaft(now, v.history))
}

// keeps says whether a message is kept.
func (v *secondVote) keeps(l letter) bool {
	from := slices.Index(v.asks[:], l.from())
	switch {
	case from < 0:
		if l.from() == v.voter && l.GetType() == raftpb.MsgVoteResp && !l.GetReject() && l.isFor(v.asks[0]) && !v.answered {
			v.answered = true
			v.crash()
		}
		return v.known && l.from() == v.voter && l.GetType() == raftpb.MsgVoteResp && l.GetReject() && !v.answered
	case l.GetType() == raftpb.MsgVote && l.isFor(v.voter) && v.votes[from] == nil:
		v.votes[from] = &l
		if one, two := v.votes[0], v.votes[1]; one != nil && two != nil && one.GetTerm() == two.GetTerm() && !v.known {
			v.release(0)
		}
		return true
	case l.GetType() == raftpb.MsgVote:
		// The others are shared between the two, so that the voter decides. The two need not ask each other.
		return l.isFor(v.asks[0]) || l.isFor(v.asks[1]) || indexOf(v.run, l.GetTo())%2 != from
	case v.known && l.isFor(v.voter) && v.votes[0] != nil && v.votes[1] != nil && l.GetTerm() == v.votes[0].GetTerm():
		// This message tells the voter the term. The voter writes the term down before its next answer. That is to a question of the first one that comes late (askLate).
		if !v.released {
			late := v.run.Setup.Fair.DelayMost
			v.run.After(late, v.askLate)
			v.release(2*late + 3*v.run.Setup.DiskMost)
		}
		return false
	}
	// Nobody may hear who was elected, as a member that has heard it votes for nobody else. Other messages of the two would tell the voter their term.
	return v.votes[from] != nil
}

// release gives the voter the first one's question in a moment. Its disk is slow then.
func (v *secondVote) release(wait time.Duration) {
	if v.released {
		return
	}
	v.released = true
	v.run.After(wait, func() {
		slowDown(v.voter, v.chance)
		v.votes[0].send()
	})
	v.run.After(wait+300*time.Millisecond, func() { v.voter.Host.SetSlowness(100) })
}

// slowDown makes a member's disks slow, in most cases, so that more is under way when it loses its power. No write takes much longer than 60 ms.
func slowDown(s *cluster.Seat, chance *prng.Source) {
	if slow := int(60 * time.Millisecond * 100 / s.Cluster.Setup.DiskMost); slow > 100 && chance.Permille(700) {
		s.Host.SetSlowness(100 + chance.Intn(slow))
	}
}

// askLate has the voter refuse a vote in the term of the two, to somebody whose log lacks much. The refusal waits until the voter has written the term down, and nobody hears it: see keeps.
func (v *secondVote) askLate() {
	vote := v.votes[0]
	question := &raftpb.Message{Type: raftpb.MsgVote.Enum(), From: vote.From, To: vote.To, Term: vote.Term, Index: new(uint64), LogTerm: new(uint64)}
	late := vote.sealed
	late.Class, late.Payload = port.Urgent, encodeRaft(question, v.history)
	late.Send()
}

// crash has the voter lose its power in a moment. The second one's question is the first that it hears when it is back.
func (v *secondVote) crash() {
	life := v.voter.Process
	v.run.After(v.soon(), func() {
		if v.voter.Process != life || v.run.Healed {
			return
		}
		markVoterCrashed.Hit()
		v.run.Story.Highlight("%s loses power just after voting for %s",
			v.voter.Name, v.asks[0].Name)
		v.voter.Crash(true)
		v.voter.Host.SetSlowness(100)
		v.voter.StartPlanned = true
		v.run.After(v.chance.Duration(0, 20*time.Millisecond), func() {
			v.voter.Start(false)
			if second := v.votes[1]; second != nil { // else it has not asked yet
				second.send()
			}
		})
	})
}

// soon is how long after its answer the member loses its power: at once in many cases.
func (v *secondVote) soon() time.Duration {
	if v.chance.Permille(500) {
		return 0
	}
	return v.chance.Duration(0, 10*time.Millisecond)
}

// indexOf returns the place of a member among the seats.
func indexOf(r *Injector, id uint64) int {
	return slices.IndexFunc(r.Seats, func(s *cluster.Seat) bool { return uint64(s.Peer.ID) == id })
}
