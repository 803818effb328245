// Package client connects simulated clients to the members, and records their observations. It has
// the connections, calls and streams, the server side of each call, and the operation history that
// CheckHistory checks against the Raft log. Package actor defines the clients' behaviour.
//
// All code runs on the simulator's goroutine. Code that enters a member runs in one of its turns.
package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/store"
)

// Clients holds all clients of one run.
type Clients struct {
	*cluster.Cluster
	Checks *check.Checks
	// Damage decides which irreversible faults and membership changes the cluster survives.
	Damage *damage.Ledger
	records

	// Admitter admits calls at all members, which differ only in their tokens. MemoryShort shrinks
	// their budgets.
	Admitter    *call.Admitter
	MemoryShort bool

	// Quiet stops new requests. QuietUntil stops them until that time.
	Quiet      bool
	QuietUntil int64
	FaultFree  FaultFree
	// Timed turns off the simulated scheduling delays, while a check measures latencies.
	Timed bool
	// Compacted is the newest compaction revision acknowledged to any client. All clients draw
	// revisions around it.
	Compacted int64

	// Plan, if not nil, replaces the seed's choices. Notes, if not nil, records them. Part names
	// the sim.Part that is adding clients now, or is empty.
	Plan  *plan.Plan
	Notes *plan.Notes
	Part  string
	// Audit, if not nil, records how the run follows Plan.
	Audit *plan.Audit
	planState

	// OnPut, unless nil, is called for each put that a client draws from Setup.Mix, except retries.
	// OnAnswer is called likewise for each successful request of any Client.
	OnPut    func(c *Client, op int, put *pb.PutRequest)
	OnAnswer func(op int)
	// Unsettled functions describe a client's pending work, or return "".
	Unsettled []func() string

	clients        []*Client
	Watchers       []*Watcher
	Sessions       []*Session
	status         *statusChecker
	transport      *http2Transport // nil in runs without HTTP/2
	traces         *traces         // nil in runs without tracing
	learnerRNG     *prng.Source    // draws which clients call a learner
	conflictAborts map[string]int

	// Passwords are the latest that the administrator has set. firstLogin is when each caller first
	// requested a token. tokenLastUse is by token, as two logins in one second yield the same one.
	// None of the maps is iterated.
	Passwords    map[string]string
	firstLogin   map[model.Caller]int64
	signers      map[model.Caller][]signer
	tokenLastUse map[string]*int64
	secrets      fakeSecrets
	// NewClusterAt is when a new cluster was bootstrapped, which invalidates old tokens; 0: never.
	NewClusterAt int64
}

// records holds the clients' observations.
type records struct {
	History observed.History
	// sent and succeeded count the requests that use up Setup.MaxOps: all but detcd's own calls
	// and the load.
	sent, succeeded int
	// Methods has the gRPC method of each operation in the history.
	Methods []string

	Watches    []*watches.Record
	Leases     []*leases.Record
	leaseLists []leases.List
	Locks      []*locks.Record
	Elections  []*locks.ElectionRecord
	Observed   []*locks.ObserveRecord
	// Backups are in the order of their entries.
	Backups  []*replicas.Backup
	authored []requests.Author
	accesses []*access.Call
}

// New returns the clients of a cluster, which must not have members yet.
func New(checks *check.Checks) *Clients {
	c := checks.Cluster
	cl := &Clients{Cluster: c, Checks: checks, Admitter: &call.Admitter{Limits: c.Setup.Limits, Recorder: nopRecorder{}},
		learnerRNG: c.World.Stream("strays"), secrets: fakeSecrets{c.World.Stream("keys for tokens")},
		conflictAborts: map[string]int{}, Passwords: map[string]string{}, firstLogin: map[model.Caller]int64{},
		signers:      map[model.Caller][]signer{},
		tokenLastUse: map[string]*int64{}}
	cl.transport = newHTTP2Transport(cl)
	cl.traces = newTraces(cl)
	cl.status = &statusChecker{run: cl, leaderByTerm: map[uint64]uint64{}}
	cl.Damage = damage.New(checks)
	checks.OnDeferred = cl.countConflictAbort
	c.On.Starting.Add(cl.transport.handleRestart)
	c.On.Started.Add(func(p *cluster.Process) {
		stateOf(p).runtime, stateOf(p).leader.since = newCallRuntime(cl, p), p.Replica.Host.Clock().Now()
	})
	// Calls that the turn has woken may begin another one.
	c.On.TurnEnded.Add(func(p *cluster.Process) bool { return stateOf(p).runtime.runImmediate() })
	c.On.RoleChanged.Add(func(p *cluster.Process, s core.RaftState) {
		at := p.Replica.Host.Clock().Now()
		if s.Leader == 0 {
			at = p.Replica.Host.TurnBegan() // Raft lost the leader before the member reported it
		}
		stateOf(p).leader.update(s.Leader, at)
		if s.Role == core.Leader {
			cl.status.leaderByTerm[s.Term] = uint64(p.Replica.Peer.ID)
		}
	})
	c.On.Installed.Add(func(p *cluster.Process, _ core.IndexedHash) {
		for _, w := range cl.Watchers {
			if w.Stream != nil && w.Stream.Res == p {
				w.Stream.markUnsure()
			}
		}
	})
	return cl
}

// processState is the client API state of one process.
type processState struct {
	runtime *callRuntime
	leader  leaderState
}

func stateOf(p *cluster.Process) *processState { return cluster.Local[processState](p) }

// StopServing gracefully shuts down a stopped member's client API server: every call gets a
// response.
func (cl *Clients) StopServing(p *cluster.Process, done func()) {
	stateOf(p).runtime.Close()
	p.Replica.Process = nil
	p.Replica.Stopping = false
	p.Replica.Host.Exit()
	cl.transport.drain(p, done)
}

// LeakedResource describes a resource that a member has leaked, or returns "".
func LeakedResource(p *cluster.Process) string { return stateOf(p).runtime.describeLeaks() }

// API returns the client API server of a process.
func API(p *cluster.Process) *frontend.Server { return stateOf(p).runtime.api }

// Pause calls act after a client's pause between two activities. It is shorter during the few
// seconds of a focused run's faults.
func (cl *Clients) Pause(d time.Duration, act func()) {
	if cl.Setup.Kind != "" && !cl.Healed {
		d /= time.Duration(min(max(cl.Setup.FaultSpeedup, 1), 4))
	}
	cl.World.After(d, world.Client, act)
}

// AddMix adds the Setup.Clients clients, which send random requests drawn from Setup.Mix.
func (cl *Clients) AddMix() {
	for range cl.Setup.Clients {
		c := cl.Add()
		cl.ActAs(
			&c.Connection,
			strconv.Itoa(c.ID),
			append([]string{StaffUser, RootUser}, Guests...)...)
		c.plannable = true
		if !c.followsPlan() {
			c.Think()
		}
	}
}

// Idle reports whether no client has pending work.
func (cl *Clients) Idle() bool {
	return !slices.ContainsFunc(cl.clients, func(c *Client) bool { return c.Op >= 0 }) &&
		!slices.ContainsFunc(cl.Watchers,
			func(w *Watcher) bool { return w.Stream == nil || !w.Stream.Settled() }) &&
		!slices.ContainsFunc(cl.Unsettled, func(describe func() string) bool { return describe() != "" })
}

// Ended reports whether clients must start no new work, outside the fault and steady-state phases.
func (cl *Clients) Ended() bool { return cl.Healed && !cl.FaultFree.On }

// HistoryFull reports whether the workload has used up its requests. Failed ones count only against
// a much larger limit, which ends a run whose cluster is mostly down.
func (cl *Clients) HistoryFull() bool {
	if cl.FaultFree.On {
		return len(cl.History) >= cl.FaultFree.MaxOps
	}
	return cl.succeeded >= cl.Setup.MaxOps || cl.sent >= 4*cl.Setup.MaxOps
}

// Settling reports whether the members must converge on one state and the newest format version. No
// downgrade may delay that.
func (cl *Clients) Settling() bool { return cl.Healed || cl.Quiet }

// ServeWithin is how soon after the last fault every member must serve. AgreeWithin is how soon
// after the last request all must have the same state. Both allow several elections, timeouts and
// snapshots.
const (
	ServeWithin = 60 * time.Second
	AgreeWithin = 30 * time.Second
)

// AuditKey is the key that recovery checks write, to verify that a member serves.
const AuditKey = "a/audit"

// Waiting returns the operations in flight.
func (cl *Clients) Waiting() (s observed.Subject) {
	for _, c := range cl.clients {
		if c.Op >= 0 {
			s.Ops, s.Clients = append(s.Ops, c.Op), append(s.Clients, c.ID)
		}
	}
	return s
}

// Positions describes each member's progress and each waiting client, for a run that does not
// settle.
func (cl *Clients) Positions() (text string) {
	for _, s := range cl.Replicas {
		if s.Process == nil {
			text += s.Name + " is down; "
			continue
		}
		st := s.Process.Member.Status()
		text += fmt.Sprintf("%s has applied %d of %d, %d proposals and %d reads wait; ", s.Name,
			st.Applied, st.Committed, st.PendingProposals, st.PendingReads)
		if st.Learner && cl.Setup.Node.PromoteLearners {
			text += s.Name + " was not promoted; "
		}
	}
	for _, c := range cl.clients {
		if c.Op >= 0 {
			text += fmt.Sprintf("op %d of client %d is in flight; ", c.Op, c.ID)
		}
	}
	for _, w := range cl.Watchers {
		switch {
		case w.Stream == nil:
			text += fmt.Sprintf("watcher %d has no stream; ", w.ID)
		case !w.Stream.Settled():
			text += fmt.Sprintf(
				"watcher %d waits for %d watches to be created, %d messages are in flight; ",
				w.ID, len(w.Stream.pending), w.Stream.inFlight)
		}
	}
	for _, describe := range cl.Unsettled {
		if reason := describe(); reason != "" {
			text += reason + "; "
		}
	}
	return text
}

// checkValueError reports whether err is about an unreadable value. If the member's values are
// undamaged, it fails the run.
func (cl *Clients) checkValueError(s *cluster.Replica, err error) bool {
	var valueErr *store.ValueError
	if !errors.As(err, &valueErr) {
		return false
	}
	unreadable := s.Host.Disk("snap").ReadFailed(check.ValuePrefix)
	if !skips.DamagedValue.If(&cl.Counts, s.ValuesDamaged || unreadable) {
		cl.Failf("damage is real",
			"%s reports an unreadable value, but its disk is undamaged: %v",
			s.Name, err)
	}
	return true
}
