// Package client is how clients reach the members of a simulated run, and what they saw there:
// connections, calls and streams, the door's side of each call, and the records that Judge holds to
// the log. What clients want is in package actor.
package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine"
)

// Clients are those of one run.
type Clients struct {
	*cluster.Cluster
	Checks *check.Checks
	// Damage decides which irreversible faults and membership changes the cluster survives.
	Damage *damage.Ledger
	records

	// Gate is that of all members, but for their tokens. MemoryShort shrinks their budgets.
	Gate        *call.Gate
	MemoryShort bool

	// Quiet has clients make no requests. So does QuietUntil, up to that time.
	Quiet      bool
	QuietUntil int64
	Calm       Calm
	// Compacted is the newest revision that a client was told to be compacted. All clients make
	// requests about it.
	Compacted int64

	// Plan decides in the place of a seed; nil: none does. Part is the one that is being added.
	Plan  *plan.Plan
	Notes *plan.Notes
	Part  string
	planState

	// OnPut and OnAnswer, unless nil, are told of each new put of the mix, and of each success.
	OnPut    func(c *Client, op int, put *pb.PutRequest)
	OnAnswer func(op int)
	// Unsettled each say what some client still waits for; empty: nothing.
	Unsettled []func() string

	clients        []*Client
	Watchers       []*Watcher
	Sessions       []*Session
	status         *statusChecker
	transport      *http2Transport // nil: no call goes as bytes
	learnerRNG     *prng.Source    // draws which clients come to a learner
	conflictAborts map[string]int

	// Passwords are those that the administrator has set last. proved is when somebody was first
	// given a token that says so. tokens has the last use of each: who logs in twice in a second gets
	// the same one. All are looked up, never ranged.
	Passwords    map[string]string
	firstLogin   map[model.Caller]int64
	tokenLastUse map[string]*int64
	secrets      fakeSecrets
	// Refounded is when the members began a new cluster, in which old tokens are void; 0: never.
	Refounded int64
}

// records are what clients saw.
type records struct {
	History linearizability.History
	// sent and succeeded count the requests that use up Setup.OpsMost: all but detcd's own calls
	// and the load.
	sent, succeeded int
	// Groups are those of the keys of each operation in the history.
	Groups     []string
	Watches    []*watches.Record
	Leases     []*leases.Record
	leaseLists []leases.List
	Locks      []*locks.Record
	Elections  []*locks.ElectionRecord
	Observed   []*locks.ObserveRecord
	// Backups are in the order of their entries.
	Backups  []*replicas.Backup
	authored []requests.Authored
	accesses []*access.Call
}

// New lets clients reach a cluster that has no seats yet.
func New(checks *check.Checks) *Clients {
	c := checks.Cluster
	r := &Clients{Cluster: c, Checks: checks, Gate: &call.Gate{Limits: c.Setup.Limits, Recorder: nopRecorder{}},
		learnerRNG: c.World.Stream("strays"), secrets: fakeSecrets{c.World.Stream("keys for tokens")},
		conflictAborts: map[string]int{}, Passwords: map[string]string{}, firstLogin: map[model.Caller]int64{},
		tokenLastUse: map[string]*int64{}}
	r.Gate.Limits.MinLeaseTTL = call.MinLeaseTTL(c.Setup.Node.TickInterval,
		c.Setup.Node.ElectionTicks)
	r.transport, r.status = newHTTP2Transport(r), &statusChecker{run: r, leaderByTerm: map[uint64]uint64{}}
	r.Damage = damage.New(checks)
	checks.OnPutOff = r.countConflictAbort
	c.On.Starting.Add(r.transport.handleRestart)
	c.On.Started.Add(func(p *cluster.Process) {
		stateOf(p).runtime, stateOf(p).leader.since = newCallRuntime(r, p), p.Seat.Host.Clock().Now()
	})
	// Calls that the turn has woken may begin another one.
	c.On.TurnEnded.Add(func(p *cluster.Process) bool { return stateOf(p).runtime.runImmediate() })
	c.On.RoleChanged.Add(func(p *cluster.Process, s node.Standing) {
		at := p.Seat.Host.Clock().Now()
		if s.Leader == 0 {
			at = p.Seat.Host.TurnBegan() // Raft lost the leader before the member reported it
		}
		stateOf(p).leader.update(s.Leader, at)
		if s.Role == node.Leader {
			r.status.leaderByTerm[s.Term] = uint64(p.Seat.Peer.ID)
		}
	})
	c.On.Installed.Add(func(p *cluster.Process, _ node.StateMark) {
		for _, w := range r.Watchers {
			if w.Stream != nil && w.Stream.Res == p {
				w.Stream.markUnsure()
			}
		}
	})
	return r
}

// processState is the door of a member in one life.
type processState struct {
	runtime *callRuntime
	leader  leaderState
	// encodings are what the streams of watches share.
	encodings watch.Encodings
}

func stateOf(p *cluster.Process) *processState { return cluster.Local[processState](p) }

// CloseDoor ends a member that has stopped, as its process does: whoever has asked is answered.
func (r *Clients) CloseDoor(p *cluster.Process, done func()) {
	stateOf(p).runtime.Close()
	p.Seat.Process, p.Seat.Stopping = nil, false
	p.Seat.Host.Leave()
	r.transport.drain(p, done)
}

// Holds says what a member has left that no client has a use for; empty: nothing.
func Holds(p *cluster.Process) string { return stateOf(p).runtime.describeLeaks() }

// AddMix adds the clients that make the requests of the mix.
func (r *Clients) AddMix() {
	for range r.Setup.Clients {
		c := r.Add()
		r.ActAs(
			&c.Connection,
			strconv.Itoa(c.ID),
			append([]string{StaffUser, RootUser}, Guests...)...)
		if c.plannable = true; !c.followsPlan() {
			c.Think()
		}
	}
}

// Idle says whether no client waits for anything.
func (r *Clients) Idle() bool {
	return !slices.ContainsFunc(r.clients, func(c *Client) bool { return c.Op >= 0 }) &&
		!slices.ContainsFunc(r.Watchers,
			func(w *Watcher) bool { return w.Stream == nil || !w.Stream.Settled() }) &&
		!slices.ContainsFunc(r.Unsettled, func(describe func() string) bool { return describe() != "" })
}

// Ended says whether clients are to begin nothing more, as trouble is over.
func (r *Clients) Ended() bool { return r.Healed && !r.Calm.On }

// HistoryFull says whether the workload has used up its requests. Failed ones count only against
// a much larger limit, which ends a run whose cluster is down for most of the time.
func (r *Clients) HistoryFull() bool {
	if r.Calm.On {
		return len(r.History) >= r.Calm.OpsMost
	}
	return r.succeeded >= r.Setup.OpsMost || r.sent >= 4*r.Setup.OpsMost
}

// Settling says whether the members are to come to the same state, and to the newest format version: no downgrade may hold that up.
func (r *Clients) Settling() bool { return r.Healed || r.Quiet }

// serveWithin is how long after the last fault every member must serve. agreeWithin is how long after the last request all members must have the
// same state. Both leave time for several elections, time-outs and snapshots.
const (
	ServeWithin = 60 * time.Second
	AgreeWithin = 30 * time.Second
)

// AuditKey is what audits write.
const AuditKey = "a/audit"

// Waiting are the operations that have no end yet.
func (r *Clients) Waiting() (s linearizability.Subject) {
	for _, c := range r.clients {
		if c.Op >= 0 {
			s.Ops, s.Clients = append(s.Ops, c.Op), append(s.Clients, c.ID)
		}
	}
	return s
}

// Positions says how far each member is and who waits, where a run does not come to rest.
func (r *Clients) Positions() (text string) {
	for _, s := range r.Seats {
		if s.Process == nil {
			text += s.Name + " is down; "
			continue
		}
		st := s.Process.Member.Status()
		text += fmt.Sprintf("%s has applied %d of %d, %d proposals and %d reads wait; ", s.Name,
			st.Applied, st.Committed, st.PendingProposals, st.PendingReads)
		if st.Learner && r.Setup.Node.PromoteLearners {
			text += s.Name + " was not promoted; "
		}
	}
	for _, c := range r.clients {
		if c.Op >= 0 {
			text += fmt.Sprintf("op %d of client %d is under way; ", c.Op, c.ID)
		}
	}
	for _, w := range r.Watchers {
		switch {
		case w.Stream == nil:
			text += fmt.Sprintf("watcher %d has no stream; ", w.ID)
		case !w.Stream.Settled():
			text += fmt.Sprintf(
				"watcher %d waits for %d watches to be created, %d messages are on their way; ",
				w.ID, len(w.Stream.pending), w.Stream.inFlight)
		}
	}
	for _, describe := range r.Unsettled {
		if reason := describe(); reason != "" {
			text += reason + "; "
		}
	}
	return text
}

// checkValueError says whether a member has answered that it can't read a value, and holds it to that.
func (r *Clients) checkValueError(s *cluster.Seat, err error) bool {
	var valueErr *statemachine.ValueError
	if !errors.As(err, &valueErr) {
		return false
	}
	if !verdict.DamagedValue.If(&r.Counts, s.ValuesDamaged) {
		r.Failf("damage is real",
			"%s says that it can't read a value, and its disk gives back all that was written: %v",
			s.Name, err)
	}
	return true
}
