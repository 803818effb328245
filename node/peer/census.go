package peer

import (
	"cmp"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
)

var (
	markVoteHeld      = mark.New("a restarted member holds an election message for its census")
	markVoteReleased  = mark.New("a restarted member releases an election message that it has held")
	markCensusTerm    = mark.New("a restarted member learns a term from its census")
	markLeaderDoubted = mark.New("a restarted member holds a leader's message for its census")
	markLateCensus    = mark.Rare("a census response is for an earlier process, or another era")
)

// Census is the task that keeps a restarted member from electing a shorter log than another
// voter's. It exchanges the messages, and identity.Census decides. See node/members.md.
//
// It only delays messages and this member's election timer, and passes on terms, so Raft's safety
// does not depend on it. It holds a message instead of dropping it, as a candidate would retry only
// after an election timeout, and a leader after a heartbeat interval.
type Census struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	formats *Formats
	// step is Inbox.Step.
	step func(port.MemberID, *raftpb.Message) error

	active bool
	rule   identity.Census
	// ticks counts those without a leader. respondedAt has its value at each voter's last response,
	// and is never iterated.
	ticks       int
	respondedAt map[port.MemberID]int
	// held has the last election message of each peer, if there is an objection to it.
	held []*raftpb.Message
	// doubted has the last append and heartbeat of each leader that may be deposed.
	doubted []*raftpb.Message
	// holder is the last voter that reported a committed entry beyond this member's log.
	holder port.MemberID
	// lackingTicks counts the ticks in which that entry has kept a quorum from electing this member.
	lackingTicks int
}

// NewCensus returns the census of a member that starts.
func NewCensus(
	env *core.Env, ports *Ports, log *raftlog.Log, formats *Formats, inbox *Inbox,
) *Census {
	return &Census{env: env, ports: ports, log: log, formats: formats, step: inbox.Step,
		active: env.Config().KnownFormat >= format.Census, respondedAt: map[port.MemberID]int{}}
}

// End must be called once the log is known to lack nothing: it is uninitialized, or an entry
// that this process has proposed is applied. That entry follows all that the member acknowledged
// before it started.
func (c *Census) End() {
	c.active = false
	c.held, c.doubted = nil, nil
}

// Tick implements core.Task. Without a leader it asks all voters again, as their logs may have
// grown since.
func (c *Census) Tick(port.Instant) {
	if !c.active || c.env.Stopping() || c.env.Err() != nil {
		return
	}
	leaderless := c.env.Leader() == 0
	if leaderless {
		c.ticks++
	}
	for _, id := range c.env.ConfState().GetVoters() {
		if voter := port.MemberID(id); leaderless || c.isSilent(voter) {
			c.ask(voter)
		}
	}
	c.rule.Tick(c.turnout(), len(c.held) > 0)
	c.releaseDoubted()
	c.release()
	if c.StopsTimer() && c.judge(c.lastEntry()) == identity.LacksCommitted {
		c.reportLacking()
	}
}

// reportLacking explains the only wait without a bound, once it has outlasted any election, and
// then less and less often.
func (c *Census) reportLacking() {
	period := 10 * c.env.Config().ElectionTicks
	c.lackingTicks++
	if n := c.lackingTicks / period; c.lackingTicks%period == 0 && n&(n-1) == 0 {
		c.env.Log(port.Warn, "this member votes only for a candidate with the committed entries "+
			"that another member has reported. Start or reconnect that member. If it is lost for "+
			"good, restart this one: writes that no other member has are then lost",
			"member", c.holder)
	}
}

// Handshake asks a peer that has connected, so that its response precedes the first election. An
// older build is no longer awaited.
func (c *Census) Handshake(id port.MemberID) {
	c.ask(id)
	c.releaseDoubted()
}

// ask asks a peer where its log ends, if it is a voter whose build can respond.
func (c *Census) ask(id port.MemberID) {
	reads, _ := c.formats.Reads(id, format.Census)
	if c.active && reads && id != c.env.ID() && c.isVoter(id) {
		request := []byte{wire.KindCensus}
		request = binary.LittleEndian.AppendUint64(request, c.env.Config().RunID)
		c.ports.Network.Send(id, port.Urgent, request)
	}
}

// ReceiveRequest tells a peer where this member's log ends.
func (c *Census) ReceiveRequest(from port.MemberID, payload []byte) error {
	if len(payload) != censusRequestBytes {
		return wire.ErrShortMessage
	}
	response := censusResponse{
		run:  binary.LittleEndian.Uint64(payload[1:]),
		term: c.env.Term(),
		last: c.lastEntry(),
	}
	// The entries of the first term were not replicated, and may differ between old builds.
	if index, term := c.env.Machine().Applied(); term > core.FirstTerm {
		response.committed = wal.LogEnd{Index: index, Term: term}
	}
	c.ports.Network.Send(from, port.Urgent, response.encode())
	return nil
}

// ReceiveResponse records where a voter's log ends.
func (c *Census) ReceiveResponse(from port.MemberID, payload []byte) error {
	r, err := decodeCensusResponse(payload)
	if err != nil || !c.active || !c.isVoter(from) {
		return err
	}
	if r.run != c.env.Config().RunID || core.EraOf(r.term) != core.EraOf(c.env.Term()) {
		markLateCensus.Hit()
		return nil
	}
	c.respondedAt[from] = c.ticks
	if r.term > c.env.Term() {
		// An old copy has forgotten its terms too, and would follow a deposed leader.
		markCensusTerm.Hit()
		rejection := &raftpb.Message{Type: raftpb.MsgVoteResp.Enum(), Reject: new(true),
			From: new(uint64(from)), To: new(uint64(c.env.ID())), Term: &r.term}
		if err := c.step(from, rejection); err != nil {
			return err
		}
	}
	if r.committed.After(c.lastEntry()) {
		c.holder = from
	}
	c.rule.Record(r.last, r.committed)
	c.rule.Count(c.turnout())
	c.releaseDoubted()
	c.release()
	return nil
}

// Hold takes a message that would help to elect a log to which there is an objection, or help a
// leader that may be deposed. It reports whether it did.
func (c *Census) Hold(msg *raftpb.Message) bool {
	if c.active && c.doubts(msg) {
		markLeaderDoubted.Hit()
		if len(c.doubted) == 0 { // the first tick may be seconds away
			for _, id := range c.unheard(port.MemberID(msg.GetFrom())) {
				c.ask(id)
			}
		}
		c.doubted = append(slices.DeleteFunc(c.doubted, func(m *raftpb.Message) bool {
			return m.GetFrom() == msg.GetFrom() && m.GetType() == msg.GetType()
		}), proto.CloneOf(msg))
		msg.Context = nil // a plain heartbeat keeps a real leader in office
		return msg.GetType() == raftpb.MsgApp
	}
	if !c.active || !c.objectsTo(msg) {
		return false
	}
	markVoteHeld.Hit()
	sameSender := func(m *raftpb.Message) bool { return m.GetFrom() == msg.GetFrom() }
	c.held = append(slices.DeleteFunc(c.held, sameSender), msg)
	return true
}

// doubts reports whether the response to a message could commit an entry or confirm a read for a
// leader whose successor has yet to respond.
func (c *Census) doubts(msg *raftpb.Message) bool {
	confirmsRead := msg.GetType() == raftpb.MsgHeartbeat && len(msg.GetContext()) > 0
	if !confirmsRead && (msg.GetType() != raftpb.MsgApp || len(msg.GetEntries()) == 0) {
		return false
	}
	return c.rule.DoubtsLeader(len(c.unheard(port.MemberID(msg.GetFrom()))),
		len(c.env.ConfState().GetVoters()), c.env.Config().ElectionTicks)
}

// unheard returns the voters other than a leader that may yet respond, and never have.
func (c *Census) unheard(leader port.MemberID) (all []port.MemberID) {
	for _, voter := range c.env.ConfState().GetVoters() {
		id := port.MemberID(voter)
		if _, responded := c.respondedAt[id]; !responded && id != leader && c.isSilent(id) {
			all = append(all, id)
		}
	}
	return all
}

// releaseDoubted steps Raft with the messages that doubts now lets pass. Raft rejects those of a
// leader whose successor has responded.
func (c *Census) releaseDoubted() {
	all := c.doubted
	c.doubted = nil
	for _, msg := range all {
		if c.doubts(msg) {
			c.doubted = append(c.doubted, msg)
		} else {
			_ = c.step(port.MemberID(msg.GetFrom()), msg) // Raft refuses only responses
		}
	}
}

// DefersCampaign reports whether this member has no leader, and may not elect itself yet.
func (c *Census) DefersCampaign() bool {
	return c.active && c.env.Leader() == 0 && c.judge(c.lastEntry()) != identity.NoObjection
}

// StopsTimer is DefersCampaign once a quorum has responded. Until then the member campaigns as
// usual, as the voters that it lists may be outdated, and Hold takes the votes.
func (c *Census) StopsTimer() bool { return c.DefersCampaign() && c.turnout().HasQuorum() }

// release steps Raft with held messages to which there is no objection any more. It helps one
// candidate only, as several would all reach a quorum in this moment, and split the vote.
func (c *Census) release() {
	if c.env.Leader() != 0 {
		c.held = nil // that election is over
		return
	}
	permitted := slices.DeleteFunc(slices.Clone(c.held), c.objectsTo)
	if len(permitted) == 0 {
		return
	}
	c.held = slices.DeleteFunc(c.held, func(m *raftpb.Message) bool { return !c.objectsTo(m) })
	best, _ := c.candidateOf(slices.MinFunc(permitted, c.compareCandidates))
	for _, msg := range permitted {
		if id, _ := c.candidateOf(msg); id == best {
			markVoteReleased.Hit()
			// Raft refuses only the response of a member that was removed meanwhile.
			_ = c.step(port.MemberID(msg.GetFrom()), msg)
		}
	}
}

// compareCandidates puts the most up-to-date log first, in the same order at all members.
func (c *Census) compareCandidates(a, b *raftpb.Message) int {
	aID, aLast := c.candidateOf(a)
	bID, bLast := c.candidateOf(b)
	return cmp.Or(cmp.Compare(bLast.Term, aLast.Term), cmp.Compare(bLast.Index, aLast.Index),
		cmp.Compare(aID, bID))
}

// candidateOf returns the member that an election message would help, and its last entry.
func (c *Census) candidateOf(msg *raftpb.Message) (port.MemberID, wal.LogEnd) {
	if raft.IsResponseMsg(msg.GetType()) {
		return c.env.ID(), c.lastEntry()
	}
	return port.MemberID(msg.GetFrom()), wal.LogEnd{Index: msg.GetIndex(), Term: msg.GetLogTerm()}
}

func (c *Census) objectsTo(msg *raftpb.Message) bool {
	var helps bool
	switch msg.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		// Raft rejects an old term, and so tells the candidate the new one. A context marks a
		// leadership transfer, which goes only to a follower with the leader's whole log.
		helps = msg.GetTerm() >= c.env.Term() && len(msg.GetContext()) == 0
	case raftpb.MsgPreVoteResp, raftpb.MsgVoteResp:
		helps = !msg.GetReject()
	}
	_, last := c.candidateOf(msg)
	return helps && c.judge(last) != identity.NoObjection
}

func (c *Census) judge(candidate wal.LogEnd) identity.Objection {
	return c.rule.Judge(candidate, c.turnout(), c.env.Config().ElectionTicks)
}

func (c *Census) turnout() identity.Turnout {
	voters := c.env.ConfState().GetVoters()
	t := identity.Turnout{Voters: len(voters)}
	for _, id := range voters {
		if voter := port.MemberID(id); c.isSilent(voter) {
			_, responded := c.respondedAt[voter]
			t.Silent++
			t.Connected = t.Connected || !responded && c.formats.SharesOrigin(voter)
		}
	}
	return t
}

// isSilent reports whether a voter's response is overdue. One that runs an older build never will.
func (c *Census) isSilent(id port.MemberID) bool {
	reads, known := c.formats.Reads(id, format.Census)
	at, responded := c.respondedAt[id]
	recent := responded && c.ticks-at <= c.env.Config().ElectionTicks
	return id != c.env.ID() && !recent && (reads || !known)
}

func (c *Census) isVoter(id port.MemberID) bool {
	return slices.Contains(c.env.ConfState().GetVoters(), uint64(id))
}

func (c *Census) lastEntry() wal.LogEnd {
	return wal.LogEnd{Index: c.log.LastIndex(), Term: c.log.LastTerm()}
}

const (
	censusRequestBytes  = 1 + 8
	censusResponseBytes = 1 + 6*8
)

// censusResponse is a message of wire.KindCensusResp.
type censusResponse struct {
	// run is the request's core.Config.RunID. An incarnation would not do: an old copy reuses it.
	run uint64
	// term is the sender's, and identifies its era.
	term            uint64
	last, committed wal.LogEnd
}

func (r censusResponse) encode() []byte {
	b := append(make([]byte, 0, censusResponseBytes), wire.KindCensusResp)
	for _, n := range [...]uint64{
		r.run, r.term, r.last.Index, r.last.Term, r.committed.Index, r.committed.Term,
	} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

func decodeCensusResponse(b []byte) (censusResponse, error) {
	if len(b) != censusResponseBytes {
		return censusResponse{}, wire.ErrShortMessage
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	return censusResponse{
		run:       field(0),
		term:      field(1),
		last:      wal.LogEnd{Index: field(2), Term: field(3)},
		committed: wal.LogEnd{Index: field(4), Term: field(5)},
	}, nil
}
