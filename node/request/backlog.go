package request

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/node/storage/raftlog"
)

const (
	// A request that waits for longWaitThreshold or longer deserves an operator's attention.
	longWaitThreshold = time.Second
	// rejectionTTL is how long a client is reported after its last rejected request.
	rejectionTTL = 5 * time.Second
)

// maxReportedClients is the maximum number of clients that a Backlog reports.
var maxReportedClients = mark.NewThreshold("request.maxReportedClients", 1, 8)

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
	return w.Refused > 0 || w.Oldest >= longWaitThreshold && w.For != ForLeader
}

// String describes the client's backlog for an operator.
func (w *Waiting) String() string {
	client := "a client"
	if w.Client != "" {
		client = w.Client
	}
	rejected := fmt.Sprintf("%d were rejected because the queue was full", w.Refused)
	if w.Requests == 0 {
		return "of the requests from " + client + " " + rejected
	}
	text := fmt.Sprintf("%d requests from %s are queued, the oldest for %.1f s",
		w.Requests, client, w.Oldest.Seconds())
	if w.Refused > 0 {
		text += ", and " + rejected
	}
	return text
}

// Cause is the reason why a client's requests wait.
type Cause string

// The first cause that applies is reported.
const (
	ForCapacity Cause = "room"   // the client has reached its limit of pending requests
	ForLeader   Cause = "leader" // no leader is known
	ForDisk     Cause = "disk"   // the WAL's disk is stalled
	ForLog      Cause = "log"    // earlier requests, of any client, are ahead in the queue
)

// Backlog reports the clients that have many pending requests, or whose requests are rejected. It
// is updated once a tick, so its cost does not depend on the number of turns.
type Backlog struct {
	env        *core.Env
	log        *raftlog.Log
	rejections []rejection
	clients    []Waiting // replaced, never modified
}

// rejection counts the recently rejected requests of one client.
type rejection struct {
	client string
	count  int
	last   port.Instant
}

// NewBacklog returns the tracker of a member's queued requests.
func NewBacklog(env *core.Env, log *raftlog.Log) *Backlog { return &Backlog{env: env, log: log} }

// Update recomputes the waiting clients. Call it once a tick.
func (b *Backlog) Update(p *Proposals, r *Reads) {
	if b.needsRebuild(p.window.Len(), r.window.Len()) {
		b.rebuild(p.window.Tally, r.window.Tally)
	}
}

// Clients returns the result of the last Update. Callers must not modify it.
func (b *Backlog) Clients() []Waiting { return b.clients }

// recordRejection records that a request was rejected because its client has too many pending.
func (b *Backlog) recordRejection(priority core.Priority) {
	i := slices.IndexFunc(b.rejections, func(r rejection) bool { return r.client == priority.Client })
	if i < 0 {
		if len(b.rejections) == 2*maxReportedClients.Get() {
			return // there are enough other clients to report
		}
		i = len(b.rejections)
		b.rejections = append(b.rejections, rejection{client: priority.Client})
	}
	b.rejections[i].count++
	b.rejections[i].last = b.env.Now()
}

// needsRebuild reports whether there may be a client to report or to stop reporting, given the
// numbers of pending writes and reads. Usually there is none.
func (b *Backlog) needsRebuild(writes, reads int) bool {
	return max(writes, reads) >= retryqueue.BacklogThreshold ||
		len(b.rejections) > 0 || b.clients != nil
}

// rebuild recomputes the report. Each tally visits the clients of one window.
func (b *Backlog) rebuild(tallies ...func(func(client string, requests int, oldest port.Instant))) {
	now := b.env.Now()
	b.rejections = slices.DeleteFunc(b.rejections, func(r rejection) bool {
		return now.Sub(r.last) >= rejectionTTL
	})
	var all []Waiting
	for _, tally := range tallies {
		tally(func(client string, requests int, oldest port.Instant) {
			all = append(all, Waiting{Client: client, Requests: requests, Oldest: now.Sub(oldest)})
		})
	}
	for _, r := range b.rejections {
		all = append(all, Waiting{Client: r.client, Refused: r.count})
	}
	all = slices.DeleteFunc(mergeByClient(all), func(w Waiting) bool {
		return w.Requests < retryqueue.BacklogThreshold && w.Refused == 0
	})
	slices.SortStableFunc(all, func(x, y Waiting) int {
		return cmp.Compare(y.Requests, x.Requests)
	})
	all = all[:min(len(all), maxReportedClients.Get())]
	if len(all) == 0 {
		b.clients = nil
		return
	}
	for i := range all {
		all[i].For = b.cause(&all[i])
	}
	b.clients = slices.Clone(all)
}

func (b *Backlog) cause(w *Waiting) Cause {
	switch {
	case w.Refused > 0:
		return ForCapacity
	case b.env.Leader() == 0:
		return ForLeader
	case b.log.Stalled():
		return ForDisk
	}
	return ForLog
}

// mergeByClient combines the entries of each client into one. It sorts all in place.
func mergeByClient(all []Waiting) (merged []Waiting) {
	slices.SortStableFunc(all, func(a, b Waiting) int { return cmp.Compare(a.Client, b.Client) })
	for _, w := range all {
		if n := len(merged); n > 0 && merged[n-1].Client == w.Client {
			last := &merged[n-1]
			last.Requests += w.Requests
			last.Refused += w.Refused
			last.Oldest = max(last.Oldest, w.Oldest)
			continue
		}
		merged = append(merged, w)
	}
	return merged
}
