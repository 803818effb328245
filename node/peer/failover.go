package peer

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

var (
	markFastCampaign = mark.New(
		"a follower campaigns early because its leader has exited or is silent")
	markLeaderReturned = mark.Rare(
		"a leader that was presumed dead is heard from before the follower campaigns")
	markCampaignPostponed = mark.Rare(
		"a member postpones its campaign because it has granted a pre-vote")
	markLeaderSilent = mark.New("a follower has not heard from its leader for an election timeout")
	markExitIgnored  = mark.Rare("a leader's exit is ignored because another one was just reported")
)

// Failover elects a new leader soon after the leader's process exits, instead of an election
// timeout later.
//
// When the network reports the exit, a follower forgets its leader, because a follower with a
// leader rejects all vote requests. The followers then campaign one after another until there is a
// leader.
//
// A silent leader gets a whole election timeout. Then the followers campaign in the same order,
// instead of waiting for Raft's random timeout, which takes up to twice as long.
//
// With Config.CampaignAtStart, the members of a cluster that has just started campaign in that
// order too.
//
// A false report is harmless: an election needs a quorum, and so does a linearizable read. The
// followers that still hear the old leader reject the vote, and it continues with its next
// heartbeat.
type Failover struct {
	env   *core.Env
	raft  *core.RawNode
	ports *Ports
	// started is set once this process has known a leader, or scheduled its first campaign.
	started bool
	// ignoreUntil is the earliest time at which another report is believed. So repeated false
	// reports cause no more elections than election timeouts would.
	ignoreUntil port.Instant
	// grantedPreVote is set if this member has granted a pre-vote since the leader exited, or since
	// it last postponed its campaign.
	grantedPreVote bool
	// silentTicks counts the ticks since heardAt, when the last message from the leader arrived.
	silentTicks int
	heardAt     port.Instant
	handleReady func()
}

// NewFailover returns the fast failover of a member. handleReady processes Raft's Ready at once.
func NewFailover(env *core.Env, ports *Ports, raft *core.RawNode, handleReady func()) *Failover {
	return &Failover{env: env, ports: ports, raft: raft, handleReady: handleReady}
}

// PeerExited handles the network's report that a peer's process has exited. If the peer is the
// leader, this member forgets it and schedules a campaign.
func (f *Failover) PeerExited(peer port.MemberID) {
	s := f.raft.BasicStatus()
	if s.RaftState != raft.StateFollower || s.Lead != uint64(peer) {
		return
	}
	now := f.env.Now()
	if now < f.ignoreUntil {
		markExitIgnored.Hit()
		return
	}
	f.ignoreUntil = now.Add(f.env.ElectionTimeout())
	f.env.Log(port.Info, "the leader's process exited; an election will start soon",
		"leader", peer, "term", s.GetTerm())
	f.replace(peer, s.GetTerm())
}

// replace forgets the leader, and schedules a campaign.
func (f *Failover) replace(leader port.MemberID, term uint64) {
	if err := f.raft.ForgetLeader(); err != nil {
		f.env.Log(port.Warn, "raft refused to forget the leader", "error", err)
		return
	}
	f.scheduleCampaign(leader, term, 0)
}

// HeardFrom records that a Raft message has arrived from a peer.
func (f *Failover) HeardFrom(from port.MemberID) {
	if from == f.env.Leader() {
		f.silentTicks = 0
		f.heardAt = f.env.Now()
	}
}

// BeginTerm gives a new leader a whole election timeout.
func (f *Failover) BeginTerm() { f.HeardFrom(f.env.Leader()) }

// Tick must follow each tick of Raft. Without pre-votes it leaves a silent leader to Raft, since a
// needless campaign would then depose the leader.
func (f *Failover) Tick() {
	if !f.started {
		f.maybeCampaignAtStart()
	}
	if f.env.Role() != core.Follower || f.env.Leader() == 0 || f.env.Config().DisablePreVote {
		return
	}
	f.silentTicks++
	if f.silentTicks == f.env.Config().ElectionTicks {
		markLeaderSilent.Hit()
		// The followers' ticks are out of phase, but they last heard the leader together. An
		// election timeout after that, all of them grant pre-votes.
		wait := max(0, f.heardAt.Add(f.env.ElectionTimeout()).Sub(f.env.Now()))
		f.scheduleCampaign(f.env.Leader(), f.env.Term(), wait)
	}
}

var markCampaignAtStart = mark.Rare("a starting member schedules an early campaign")

// maybeCampaignAtStart waits for a quorum, and then leaves a running leader two heartbeats.
func (f *Failover) maybeCampaignAtStart() {
	config, voters := f.env.Config(), f.env.ConfState().GetVoters()
	if !config.CampaignAtStart || config.DisablePreVote || f.env.Leader() != 0 || len(voters) == 1 {
		f.started = true
		return
	}
	connected := 0
	for _, id := range voters {
		if port.MemberID(id) == f.env.ID() || f.ports.Network.ConnectedFor(port.MemberID(id)) > 0 {
			connected++
		}
	}
	if connected > len(voters)/2 {
		markCampaignAtStart.Hit()
		f.started = true
		f.scheduleCampaign(0, f.env.Term(), 2*config.TickInterval)
	}
}

// scheduleCampaign makes this member campaign in its turn, to replace the leader of a term. The
// turns begin after wait.
func (f *Failover) scheduleCampaign(leader port.MemberID, term uint64, wait time.Duration) {
	f.grantedPreVote = false
	position := f.position(leader)
	if position < 0 {
		// A learner does not campaign. It forgets the leader because it may be asked for its vote.
		return
	}
	if f.env.Config().AvoidLeadership {
		position += len(f.env.ConfState().GetVoters())
	}
	if f.env.Config().DisablePreVote {
		// A candidate fsyncs its own vote before it requests votes. The others must wait for that.
		position *= 2
	}
	// Campaigns are half a heartbeat interval apart. That is enough for the others to notice the
	// exit, and for a candidate to get their responses before the next one starts. If the first
	// candidate loses because its log is behind, the second can win.
	delay := f.env.Config().TickInterval * time.Duration(position+1) / 2
	f.env.Clock().After(wait+delay, func() { f.maybeCampaign(term) })
}

// PreVoteGranted records that this member has granted another candidate's pre-vote.
func (f *Failover) PreVoteGranted() { f.grantedPreVote = true }

// position returns this member's position among the remaining voters, or -1 if it is not a voter.
// All members compute the same order. Unlike random timeouts, that never lets two of them campaign
// at the same moment and split the vote.
func (f *Failover) position(exited port.MemberID) int {
	voters := slices.Clone(f.env.ConfState().GetVoters())
	voters = slices.DeleteFunc(voters, func(id uint64) bool { return id == uint64(exited) })
	slices.Sort(voters)
	return slices.Index(voters, uint64(f.env.ID()))
}

// maybeCampaign starts an election, unless there is a leader or a new term by now. If this member
// has granted a pre-vote, it first gives that candidate time to finish, to avoid a split vote.
func (f *Failover) maybeCampaign(term uint64) {
	if f.env.Err() != nil || f.env.Stopping() {
		return
	}
	f.handleReady() // a pre-vote request may have arrived in this turn
	s := f.raft.BasicStatus()
	switch {
	case s.GetTerm() != term || s.RaftState != raft.StateFollower:
	case s.Lead != 0 && f.silentTicks < f.env.Config().ElectionTicks:
		markLeaderReturned.Hit()
	case f.grantedPreVote:
		markCampaignPostponed.Hit()
		f.grantedPreVote = false
		f.env.Clock().After(f.env.Config().TickInterval, func() { f.maybeCampaign(term) })
	default:
		markFastCampaign.Hit()
		f.raft.StartElection(f.env.Logger())
	}
}
