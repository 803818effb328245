package request

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
)

// Waiting is what one client has asked a member for and has no answer to.
type Waiting struct {
	Client   string        // as in Rank
	Requests int           // what is to go through the log, and linearizable reads
	Oldest   time.Duration // for how long the oldest of them has waited
	Refused  int           // requests, since the client began to ask for too much; see refusedFor
	For      Cause
}

// longWait is how long a request may wait before people should look why.
const longWait = time.Second

// Overloaded says that people should look at it: the client waits for long, or is refused.
func (w *Waiting) Overloaded() bool {
	return w.Refused > 0 || w.Oldest >= longWait && w.For != ForLeader
}

// String tells it in words.
func (w *Waiting) String() string {
	whose := "a client"
	if w.Client != "" {
		whose = w.Client
	}
	refused := fmt.Sprintf("%d were rejected because the queue was full", w.Refused)
	if w.Requests == 0 {
		return "of the requests from " + whose + " " + refused
	}
	text := fmt.Sprintf("%d requests from %s are queued, the oldest for %.1f s", w.Requests, whose, w.Oldest.Seconds())
	if w.Refused > 0 {
		text += ", and " + refused
	}
	return text
}

// Cause is what a client waits for.
type Cause string

// Causes, the first that applies.
const (
	ForRoom   Cause = "room"   // it has as many requests waiting as it may
	ForLeader Cause = "leader" // none is known
	ForDisk   Cause = "disk"   // that of the log finishes no write
	ForLog    Cause = "log"    // others' requests and its own go first
)

// Backlog tells which clients have many requests waiting in this member, and which are refused some. It
// looks at each tick: what it costs does not depend on how many turns there are.
type Backlog struct {
	env      *core.Env
	writer   *raftlog.Log
	refusals []refusal
	told     []Waiting // is replaced, never changed
}

// refusal is that a client was refused something.
type refusal struct {
	client string
	times  int
	last   port.Instant
}

const (
	// crowdTold is how many clients the member tells of at most.
	crowdTold = 8
	// refusedFor is how long a refusal is told of.
	refusedFor = 5 * time.Second
)

// refuse notes that a request is refused, as its client has too many waiting.
func (c *Backlog) refuse(rank core.Rank) {
	i := slices.IndexFunc(c.refusals, func(r refusal) bool { return r.client == rank.Client })
	if i < 0 {
		if len(c.refusals) == 2*crowdTold {
			return // there are others to tell of
		}
		i = len(c.refusals)
		c.refusals = append(c.refusals, refusal{client: rank.Client})
	}
	c.refusals[i].times++
	c.refusals[i].last = c.env.Now()
}

// any says whether tick has something to tell or to take back, where so many requests wait. Mostly
// it has not.
func (c *Backlog) any(writes, reads int) bool {
	return max(writes, reads) >= window.BacklogThreshold || len(c.refusals) > 0 || c.told != nil
}

// tick looks who waits. Each of tallies tells of a client's requests in one place.
func (c *Backlog) tick(tallies ...func(tell func(client string, requests int, oldest port.Instant))) {
	now := c.env.Now()
	c.refusals = slices.DeleteFunc(c.refusals, func(r refusal) bool { return now.Sub(r.last) >= refusedFor })
	var all []Waiting
	for _, tally := range tallies {
		tally(func(client string, requests int, oldest port.Instant) {
			all = append(all, Waiting{Client: client, Requests: requests, Oldest: now.Sub(oldest)})
		})
	}
	for _, r := range c.refusals {
		all = append(all, Waiting{Client: r.client, Refused: r.times})
	}
	all = slices.DeleteFunc(merged(all), func(w Waiting) bool { return w.Requests < window.BacklogThreshold && w.Refused == 0 })
	slices.SortStableFunc(all, func(a, b Waiting) int { return cmp.Compare(b.Requests, a.Requests) })
	if all = all[:min(len(all), crowdTold)]; len(all) == 0 {
		c.told = nil
		return
	}
	for i := range all {
		all[i].For = c.cause(&all[i])
	}
	c.told = slices.Clone(all)
}

// merged has one entry for each client.
func merged(all []Waiting) (one []Waiting) {
	slices.SortStableFunc(all, func(a, b Waiting) int { return cmp.Compare(a.Client, b.Client) })
	for _, w := range all {
		if n := len(one); n > 0 && one[n-1].Client == w.Client {
			last := &one[n-1]
			last.Requests, last.Refused, last.Oldest = last.Requests+w.Requests, last.Refused+w.Refused, max(last.Oldest, w.Oldest)
			continue
		}
		one = append(one, w)
	}
	return one
}

func (c *Backlog) cause(w *Waiting) Cause {
	switch {
	case w.Refused > 0:
		return ForRoom
	case c.env.Leader() == 0:
		return ForLeader
	case c.writer.Stalled():
		return ForDisk
	}
	return ForLog
}

// NewBacklog returns the tracker of a member's queued requests.
func NewBacklog(c *core.Env, w *raftlog.Log) *Backlog { return &Backlog{env: c, writer: w} }

// Update recomputes the waiting clients. Call it once a tick.
func (c *Backlog) Update(p *Proposals, r *Reads) {
	if c.any(p.window.Len(), r.window.Len()) {
		c.tick(p.window.Tally, r.window.Tally)
	}
}

// Clients returns the result of the last Update. Callers must not modify it.
func (c *Backlog) Clients() []Waiting { return c.told }
