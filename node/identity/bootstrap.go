package identity

import (
	"slices"

	"github.com/detcd/detcd/node/port"
)

// Candidate is a member whose log is not initialized: its disk is empty, or has only a restored
// backup. It takes no part in Raft.
type Candidate struct {
	Member port.MemberID
	Disk   DiskID
	Base   Base
	// Pledge is this disk's durable vote for a bootstrap proposal. Only a higher one replaces it.
	// After a crash during a Join, it is the joined history's genesis, which lacks this disk.
	Pledge Genesis
	// Initial are all initial members, or nil if this one joins a running cluster.
	Initial []port.MemberID
}

// ProbeResult is a peer's response to a candidate's probe. It may be arbitrarily old.
type ProbeResult struct {
	From        port.MemberID
	Disk        DiskID
	Initialized bool
	// Base is the peer's if it is uninitialized, and otherwise that of its history.
	Base Base
	// Genesis is the peer's pledge if it is uninitialized, and otherwise that of its history.
	Genesis Genesis
	// Verdict is set by an initialized peer.
	Verdict Verdict
	// Legacy reports that the rules before data format 13 apply between the two members.
	Legacy bool
	// Recent reports that the peer is probably still running. Only liveness depends on it.
	Recent bool
}

// Action is a candidate's next step.
type Action uint8

// Actions.
const (
	// Wait for more answers.
	Wait Action = iota
	// AwaitAdmission waits for the leader of an existing history.
	AwaitAdmission
	// Pledge persists Decision.Genesis as the candidate's pledge.
	Pledge
	// Found bootstraps the log with the first entries of Decision.Genesis.
	Found
	// Join initializes the log in the history of Decision.Genesis, whose leader sends the entries.
	Join
	// Refuse exits: the member has lost its data.
	Refuse
	// UseLegacy applies the rules before data format 13.
	UseLegacy
)

// Decision is the result of Decide.
type Decision struct {
	Action  Action
	Genesis Genesis
	// By is the peer whose answer has decided, or 0.
	By port.MemberID
}

// quorum returns how many initial members a bootstrap needs. An empty cluster needs all, as a silent
// one may have the data of an earlier cluster. A restore is an operator's decision to begin again.
func (c Candidate) quorum() int {
	if c.Base == 0 {
		return len(c.Initial)
	}
	return len(c.Initial)/2 + 1
}

// Decide returns a candidate's next step, given the latest answer of each peer. waitForAll delays a
// restored cluster's new proposal until all initial members have answered.
func Decide(c Candidate, answers []ProbeResult, waitForAll bool) Decision {
	if d := c.followHistory(answers); d.Action != Wait {
		return d
	}
	if c.Initial != nil && c.Pledge.DiskOf(c.Member) == c.Disk {
		pledged, possible := c.support(answers)
		if pledged >= c.quorum() {
			return Decision{Action: Found, Genesis: c.Pledge}
		}
		if possible >= c.quorum() {
			return Decision{Action: Wait} // a peer may have bootstrapped it already
		}
	}
	if slices.ContainsFunc(answers, func(a ProbeResult) bool { return a.Legacy }) {
		return Decision{Action: UseLegacy}
	}
	if c.Initial == nil {
		return Decision{Action: AwaitAdmission}
	}
	return c.propose(answers, waitForAll)
}

// followHistory decides by the answers of initialized peers. Wait means that there is no history
// to follow.
func (c Candidate) followHistory(answers []ProbeResult) Decision {
	var d Decision
	for _, a := range answers {
		switch {
		case !a.Initialized || c.IsForeign(a):
		case a.Verdict == Taken:
			return Decision{Action: Refuse, By: a.From}
		case a.Genesis.DiskOf(c.Member) == c.Disk && c.Initial != nil:
			d = Decision{Action: Found, Genesis: a.Genesis, By: a.From}
		case a.Verdict == Admitted:
			d = Decision{Action: Join, Genesis: a.Genesis, By: a.From}
		case !a.Legacy && d.Action == Wait:
			d = Decision{Action: AwaitAdmission, By: a.From}
		}
	}
	return d
}

// IsForeign reports whether a restored candidate can never join the history of an initialized
// peer. It then ignores that peer, as the operator is restoring the cluster member by member.
func (c Candidate) IsForeign(a ProbeResult) bool {
	return c.Base != 0 && a.Initialized && !a.Legacy && (a.Base != c.Base || a.Verdict == Taken)
}

// support counts the founders of the candidate's pledge that voted for it too, and those that may
// have or still may. A founder with a higher pledge never returns to a lower one.
func (c Candidate) support(answers []ProbeResult) (pledged, possible int) {
	pledged = 1
	possible = len(c.Pledge.Founders)
	for _, a := range answers {
		disk := c.Pledge.DiskOf(a.From)
		order := a.Genesis.compare(c.Pledge)
		switch {
		case disk == 0:
		case a.Disk != disk || a.Initialized || order > 0:
			possible--
		case order == 0:
			pledged++
		}
	}
	return pledged, possible
}

// propose adopts the highest proposal that includes the candidate, or makes a new one.
func (c Candidate) propose(answers []ProbeResult, waitForAll bool) Decision {
	best := c.Pledge
	own := Genesis{
		Epoch:    c.Pledge.Epoch + 1,
		Base:     c.Base,
		Founders: []Founder{{Member: c.Member, Disk: c.Disk}},
	}
	for _, a := range answers {
		if a.Initialized || !slices.Contains(c.Initial, a.From) {
			continue
		}
		if c.Base == 0 && a.Base != 0 {
			return Decision{Action: AwaitAdmission, By: a.From} // the cluster is being restored
		}
		complete := len(a.Genesis.Founders) >= c.quorum() // up to 0.4.0, a majority sufficed
		if complete && a.Genesis.DiskOf(c.Member) == c.Disk && a.Genesis.compare(best) > 0 {
			best = a.Genesis
		}
		if a.Recent && a.Base == c.Base {
			own.Epoch = max(own.Epoch, a.Genesis.Epoch+1)
			own.Founders = append(own.Founders, Founder{Member: a.From, Disk: a.Disk})
		}
	}
	if best.compare(c.Pledge) > 0 {
		return Decision{Action: Pledge, Genesis: best}
	}
	present := len(own.Founders)
	if present < c.quorum() || waitForAll && present < len(c.Initial) {
		return Decision{Action: Wait}
	}
	slices.SortFunc(own.Founders, compareFounders)
	return Decision{Action: Pledge, Genesis: own}
}
