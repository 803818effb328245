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

const (
	// longWait is the wait from which a request deserves an operator's attention.
	longWait = time.Second
	// crowdTold is the maximum number of clients that a Backlog reports.
	crowdTold = 8
	// refusedFor is how long a client is reported after its last rejected request.
	refusedFor = 5 * time.Second
)

// Waiting describes the pending requests of one client at a member.
type Waiting struct {
	Client   string        // as in Rank
	Requests int           // pending proposals and linearizable reads
	Oldest   time.Duration // how long the oldest of them has waited
	Refused  int           // requests rejected since the client began to exceed its share
	For      Cause         // why the requests wait
}

// Overloaded reports whether the client deserves an operator's attention: its requests are
// rejected, or wait for long although there is a leader.
func (w *Waiting) Overloaded() bool {
	return w.Refused > 0 || w.Oldest >= longWait && w.For != ForLeader
}

// String describes the client's backlog for an operator.
func (w *Waiting) String() string {
	whose := "a client"
	if w.Client != "" {
		whose = w.Client
	}
	refused := fmt.Sprintf("%d were rejected because the queue was full", w.Refused)
	if w.Requests == 0 {
		return "of the requests from " + whose + " " + refused
	}
	text := fmt.Sprintf("%d requests from %s are queued, the oldest for %.1f s",
		w.Requests, whose, w.Oldest.Seconds())
	if w.Refused > 0 {
		text += ", and " + refused
	}
	return text
}

// Cause is the reason why a client's requests wait.
type Cause string

// The first cause that applies is reported.
const (
	ForRoom   Cause = "room"   // the client has reached its limit of pending requests
	ForLeader Cause = "leader" // no leader is known
	ForDisk   Cause = "disk"   // the WAL's disk is stalled
	ForLog    Cause = "log"    // earlier requests, of any client, are ahead in the queue
)

// Backlog reports the clients that have many pending requests, or whose requests are rejected. It
// is updated once a tick, so its cost does not depend on the number of turns.
type Backlog struct {
	env      *core.Env
	writer   *raftlog.Log
	refusals []refusal
	told     []Waiting // replaced, never modified
}

// refusal counts the recently rejected requests of one client.
type refusal struct {
	client string
	times  int
	last   port.Instant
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

// refuse records that a request was rejected because its client has too many pending.
func (c *Backlog) refuse(rank core.Rank) {
	i := slices.IndexFunc(c.refusals, func(r refusal) bool { return r.client == rank.Client })
	if i < 0 {
		if len(c.refusals) == 2*crowdTold {
			return // there are enough other clients to report
		}
		i = len(c.refusals)
		c.refusals = append(c.refusals, refusal{client: rank.Client})
	}
	c.refusals[i].times++
	c.refusals[i].last = c.env.Now()
}

// any reports whether there may be a client to report or to stop reporting, given the numbers of
// pending writes and reads. Usually there is none.
func (c *Backlog) any(writes, reads int) bool {
	return max(writes, reads) >= window.BacklogThreshold || len(c.refusals) > 0 || c.told != nil
}

// tick rebuilds the report. Each tally visits the clients of one window.
func (c *Backlog) tick(tallies ...func(func(client string, requests int, oldest port.Instant))) {
	now := c.env.Now()
	c.refusals = slices.DeleteFunc(c.refusals, func(r refusal) bool {
		return now.Sub(r.last) >= refusedFor
	})
	var all []Waiting
	for _, tally := range tallies {
		tally(func(client string, requests int, oldest port.Instant) {
			all = append(all, Waiting{Client: client, Requests: requests, Oldest: now.Sub(oldest)})
		})
	}
	for _, r := range c.refusals {
		all = append(all, Waiting{Client: r.client, Refused: r.times})
	}
	all = slices.DeleteFunc(merged(all), func(w Waiting) bool {
		return w.Requests < window.BacklogThreshold && w.Refused == 0
	})
	slices.SortStableFunc(all, func(a, b Waiting) int {
		return cmp.Compare(b.Requests, a.Requests)
	})
	all = all[:min(len(all), crowdTold)]
	if len(all) == 0 {
		c.told = nil
		return
	}
	for i := range all {
		all[i].For = c.cause(&all[i])
	}
	c.told = slices.Clone(all)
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

// merged combines the entries of each client into one. It sorts all in place.
func merged(all []Waiting) (one []Waiting) {
	slices.SortStableFunc(all, func(a, b Waiting) int { return cmp.Compare(a.Client, b.Client) })
	for _, w := range all {
		if n := len(one); n > 0 && one[n-1].Client == w.Client {
			last := &one[n-1]
			last.Requests += w.Requests
			last.Refused += w.Refused
			last.Oldest = max(last.Oldest, w.Oldest)
			continue
		}
		one = append(one, w)
	}
	return one
}
