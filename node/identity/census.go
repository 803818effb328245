package identity

import "github.com/detcd/detcd/node/storage/wal"

// longestLogTimeouts is the number of election timeouts in which the longest log can win.
const longestLogTimeouts = 5

// Census decides which logs a restarted member may help to elect. The member cannot know whether
// its disk still has all the entries that it acknowledged, so it asks the other voters for theirs.
//
// A quorum with an old copy looks like an honest one. So each objection that could delay an honest
// quorum ends after a while. The zero value has no responses.
type Census struct {
	// longest and committed are the most up-to-date log and committed entry among the responses.
	longest, committed wal.LogEnd
	// hadQuorum is Turnout.HasQuorum at the last count.
	hadQuorum bool
	// age counts all ticks.
	age int
	// silentTicks and longestTicks are how long the two bounded objections have lasted.
	silentTicks, longestTicks int
}

// Turnout counts the voters, as the restarted member knows them.
type Turnout struct {
	Voters int
	// Silent voters have not responded lately, and may yet.
	Silent int
	// Connected is set if one of them has shaken hands with this process, and never responded. It
	// runs, but its response may wait for a dial to this machine from while that was off.
	Connected bool
}

// HasQuorum reports whether the voters that are not silent could elect a leader.
func (t Turnout) HasQuorum() bool { return 2*t.Silent < t.Voters }

// Objection is a reason not to help a candidate.
type Objection uint8

// The objections, from the weakest.
const (
	NoObjection Objection = iota
	// SilentVoter lasts one election timeout: a voter that has not responded may have more. It lasts
	// as long as LongerLog for one that is connected.
	SilentVoter
	// LongerLog lasts longestLogTimeouts: a voter has more entries, which may be acknowledged.
	LongerLog
	// LacksCommitted has no bound. With intact disks, no quorum would elect that candidate either.
	LacksCommitted
)

// Record takes a voter's response: its last entry, and an entry that it knows to be committed.
func (c *Census) Record(last, committed wal.LogEnd) {
	if last.After(c.longest) {
		c.longest = last
		c.longestTicks = 0
	}
	if committed.After(c.committed) {
		c.committed = committed
	}
}

// Count takes the turnout whenever it may have changed. The waits start over when a quorum is lost
// or returns, as the remaining voters tend to return together with it.
func (c *Census) Count(t Turnout) {
	if t.HasQuorum() != c.hadQuorum {
		c.hadQuorum = t.HasQuorum()
		c.silentTicks = 0
		c.longestTicks = 0
	}
}

// Tick advances the waits, if an election is possible. A member with an outdated list of voters
// may never see a quorum, so a delayed election counts too.
func (c *Census) Tick(t Turnout, delaysElection bool) {
	c.age++
	c.Count(t)
	if c.hadQuorum || delaysElection {
		c.silentTicks++
		c.longestTicks++
	}
}

// Judge returns the strongest objection to a candidate whose log ends at last.
func (c *Census) Judge(last wal.LogEnd, t Turnout, electionTicks int) Objection {
	patience := longestLogTimeouts * electionTicks
	switch {
	case c.committed.After(last):
		return LacksCommitted
	case c.longest.After(last) && c.longestTicks <= patience:
		return LongerLog
	case t.Silent > 0 && c.silentTicks < electionTicks, t.Connected && c.silentTicks < patience:
		return SilentVoter
	}
	return NoObjection
}

// DoubtsLeader reports whether the member must not acknowledge a leader's entries or reads yet.
// With the unheard voters, it may have elected a successor, and have forgotten that.
func (c *Census) DoubtsLeader(unheard, voters, electionTicks int) bool {
	return c.age < electionTicks && 2*(unheard+1) > voters && unheard > 0
}
