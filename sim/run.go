// Package sim runs a whole cluster in a simulated world: members as production has them, clients, faults, and checks of every
// promise. One seed picks the set-up and everything that happens; the same seed gives the same run to the byte, on every platform.
//
// This package decides what happens, and when. What a fault does to a host is in package world; what is right is in package
// linearizability and its folders. DESIGN.md is the tour.
//
// Concurrency: a run takes place on the caller's goroutine. It replaces crypto/rand.Reader while it lasts, as raft draws election
// timeouts from there, so there can be only one run at a time in a process; parallel runs are processes.
package sim

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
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
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// Options say what to run.
type Options struct {
	Seed uint64
	// Trace, if not nil, gets a line for each event (see world.Tracer).
	Trace io.Writer
	// Mixed has the run begin with members of two builds, also where the seed does not say so.
	Mixed bool
	// Story, if not nil, gets all that happens, for a person. That costs a lot. A run that has a story or a trace can explain its failure.
	Story io.Writer
	// Without names a promise that is not held. So one can see whether another one notices the same bug.
	Without string
	// Plan, if not nil, decides in the place of Seed.
	Plan *Plan
	// StopAt is the event before which a debugger stops; 0: none.
	StopAt uint64
	// Noted has the run note its choices (Result.Noted).
	Noted bool
}

// Run is one run.
type Run struct {
	setup   Setup
	world   *world.World
	seats   []*seat
	clients []*client
	faults  []*fault
	checks  *checks
	figures *figures
	story   story
	counts  Counts

	gate      *call.Gate
	succeeded bool   // another cluster lives by now: see lives
	posts     *posts // the calls that go as bytes; nil: none do

	history linearizability.History
	groups  []string          // of each operation in the history
	stamps  uint64            // the last one
	names   *strings.Replacer // of members, for their ids
	// compacted is the newest revision that a client was told to be compacted. All clients make requests about it.
	compacted int64

	watchers  []*watcher
	sessions  []*session
	crowds    []*crowd
	onlookers []*onlooker
	watches   []*watches.Record
	leases    []*leases.Record
	// leaseLists are the answers to who asked for all leases.
	leaseLists []leases.List
	locks      []*locks.Record
	elections  []*locks.ElectionRecord
	observed   []*locks.ObserveRecord
	backups    []*replicas.Backup // in the order of their entries
	authored   []requests.Authored

	lockers     []*locker
	executioner *executioner
	echoes      *echoes
	calm        calm
	lagging     *lag      // a follower that is away, or was a moment ago; nil: none
	turnover    *turnover // nil: the members stay
	flood       *flood    // nil: there is none now
	ways        *ways     // nil: messages find members by their ids

	// administrator is nil where there are no users. passwords are those that it has set last; looked up, never ranged.
	administrator *administrator
	passwords     map[string]string
	proved        map[model.Caller]int64 // when somebody was first given a token that says so; looked up, never ranged
	tokens        map[string]*int64      // the last use of each token: who logs in twice in a second gets the same one; looked up, never ranged
	secrets       secrets
	refounded     int64 // when the members began a new cluster, in which tokens of the old one are void; 0: never
	accesses      []*access.Call

	// onLeader, if not nil, is told of each member that comes to lead.
	onLeader func(*resident)
	cuts     [][]cut // partitions that are not mended yet
	memory   scarceMemory
	upheaval *session  // asks for leases in upheavals
	infancy  *infancy  // what befalls the cluster in its first seconds; nil: nothing
	lostVote *lostVote // a member that is to crash as it asks for votes; nil: none
	// keepsLetter, if not nil, sees each of raft's messages before it leaves, and says whether it is kept.
	keepsLetter func(letter) bool
	aimed       *aimed       // pieces of snapshots that go astray; nil: none do
	midChange   *midChange   // a leader that is to die within a change of the members; nil: none
	whatIfs     *prng.Source // see whatif.go
	slowReads   *prng.Source // see roots.go; nil: nobody reads slowly
	twice       *session     // has a lease when two leaders fail one after the other

	// byHand: a person starts and mends members, on a Stage. camera films that; nil: nobody does.
	byHand bool
	camera *camera

	follows  *Plan      // decides in the place of a seed; nil: none does
	services *planCalls // who makes the calls of services that it tells
	adding   string     // the part that is being added; empty: none
	notes    *planNotes // of what is decided; nil: nobody wants to know

	lull     int64          // until this time clients make no requests
	mixed    bool           // members of two builds
	older    format.Version // what the older one reads
	away     []away         // members that were down when a leader was elected, where builds are mixed
	forced   bool           // Options.Mixed
	without  string         // Options.Without
	operated bool           // somebody looks after the space
	healed   bool           // trouble is over
	quiet    bool           // clients make no more requests
	failure  *Failure
}

// Failure says which promise was broken, how, and what it is about.
type Failure struct {
	Promise string
	Story   string
	linearizability.Subject
	Differences []linearizability.Difference

	at     time.Duration // when the run found out
	event  uint64        // in which it did
	lines  int           // of the story until then
	judged bool          // that was when all was over
}

// Counts tell what a run reached.
type Counts struct {
	// Struck is how often each kind of fault has struck.
	Struck                     Tally
	Answered, Refused, Unknown uint64 // requests by outcome
	Partitions, Stops, Failed  uint64
	Damaged                    uint64 // starts refused for damage that was put there
	AtRest                     uint64 // those of Damaged whose member was at rest when it lost its power
	Stood                      uint64 // starts with damage that was put there and took nothing from the member
	Leaders, Installed         uint64 // times a member became leader; snapshots taken over from another
	SnapshotsSent, LogsSent    uint64 // followers that were sent a snapshot, or old entries of the log, as they lagged
	Lags, LagSnapshots         uint64 // members that were away under steady load; those that needed a snapshot then
	Duplicates                 uint64 // batches that were in the log twice
	Removals                   uint64 // compactions that were carried out on a member to their end
	Told, Overtaken            uint64 // events that watchers were told of; watches that a compaction overtook
	// Packs are watch responses with several revisions. PackFragments are fragments of such. OvertakenWithin are watches that a compaction
	// overtook after they had told of a part of what they had missed.
	Packs, PackFragments, OvertakenWithin uint64
	Calm                                  uint64 // seconds without any trouble in which clients went on
	Renewed, Locked, Elected              uint64 // acknowledged renewals of leases, locks and elections
	// Changes are those of the members that were acknowledged. Added and Removed are the members that the log has added and removed.
	Changes, Added, Removed uint64
	Repaired                uint64 // members with damaged data that were replaced by new ones
	WoundBack, Salvaged     uint64 // states that were wound back, or saved from a damaged log
	LastOnes                uint64 // clusters that went on from one member, as all others were lost for good
	Late, Wiped             uint64 // members that started late; disks that were lost
	Barred, LetIn           uint64 // members that did not start after that; members that began anew, as nobody knew them
	// Upgraded and SteppedBack are members that were started with a newer or an older build; TooOld of the latter found that their cluster had gone on.
	Upgraded, SteppedBack, TooOld uint64
	Alarms, Doubts                uint64 // alarms seen by who looks after the space; times the store was taken for corrupt meanwhile
	Chunks                        uint64 // of ranges, with more to follow
	Backups                       uint64 // that clients have taken, and restored
	// Rotten and Unreadable are bits that flipped on disks and sectors that could not be read any more. DefectsRefused are starts refused for such, or for misdirected writes.
	Rotten, Unreadable, DefectsRefused uint64
	Floods                             uint64 // clients that asked for more than a member could do
	Failovers                          uint64 // leaders killed in calm times
	// Posts are calls that went as bytes. PostsLost are those whose connection was lost meanwhile.
	Posts, PostsLost uint64
	// ByteStreams are streams that went as bytes, Goodbyes connections that a member has ended in
	// good order as it stopped.
	ByteStreams, Goodbyes uint64
	Judged, Undecided     uint64 // requests that porcupine judged, or could not in time
	Tidied                uint64 // answers to who had members defragmented
	// Scrubbed counts the damage that running members have found and mended; Scrubs the runs in which a minority's disks were damaged in calm times for that.
	Scrubbed, Scrubs uint64
	Twisted          uint64 // members whose state went wrong, at the end of a run
	// WhatIfs are copies of a member that were held to its promises, WhatIfElections those of a
	// cluster that had to elect a leader. MidChanges are leaders that died within a change.
	WhatIfs, WhatIfElections, MidChanges uint64
	// LostValues are values that were damaged on the disk of a cluster's only member.
	LostValues uint64
	// SpaceLooks counts how often a member under load was held to the bound for its files of values.
	SpaceLooks uint64
	// Access counts the calls that were allowed and refused while authentication was on.
	Access access.Tally
}

// Result is what came of a run.
type Result struct {
	Seed        uint64
	Fingerprint uint64
	Members     int
	Mixed       bool   // as Options.Mixed
	Without     string // as Options.Without
	Simulated   time.Duration
	Events      uint64
	Ops         int
	World       world.Counts
	Counts      Counts
	// Marks are the names of the marks that the run has reached (see package mark).
	Marks   []string
	Failure *Failure
	// Story is the window around the failure, of a run that tells a story.
	Story string
	// Plan is what the run has followed; nil: a seed has decided. Noted are its choices, if that
	// was wanted: who follows them gets the same run again.
	Plan, Noted *Plan `json:"-"`
	// Picture draws the history that porcupine found wrong; nil if there is none.
	Picture func(io.Writer) error `json:"-"`
}

// Simulate runs one seed.
func Simulate(o Options) Result {
	reader := rand.Reader
	defer func() { rand.Reader = reader }()
	var tracer *world.Tracer
	if o.Trace != nil {
		tracer = world.NewTracer(o.Trace)
	}
	setup := pickSetup(o.Seed)
	if o.Plan != nil {
		var err error
		if setup, err = o.Plan.setup(); setup.Faults[TypeEvent] != 0 {
			err = errors.New("it is a plan of the playground: give its address to detcd-playground replay")
		}
		if err != nil {
			return Result{Plan: o.Plan, Failure: &Failure{Promise: planPromise, Story: err.Error()}}
		}
	}
	r := newRunOf(setup, tracer)
	r.forced, r.without, r.follows = o.Mixed, o.Without, o.Plan
	r.world.StopAt(o.StopAt)
	if o.Noted {
		r.notes = &planNotes{set: setup.fields(), spare: make(map[string][]PlanEvent),
			grants: make(map[int]*pb.LeaseGrantRequest)}
	}
	if o.Story != nil || o.Trace != nil {
		r.story.begin(r)
	}
	mark.Begin()
	r.guarded(r.live)
	marks := mark.End()
	fingerprint := r.world.Fingerprint()
	if r.failure == nil {
		r.guarded(r.checks.judge)
	}
	if tracer != nil {
		if err := tracer.Flush(); err != nil {
			r.fail(&Failure{Promise: "trace", Story: "the trace can't be written: " + err.Error()})
		}
	}
	if o.Story != nil {
		if err := r.story.writeAll(o.Story); err != nil {
			r.fail(&Failure{Promise: "story", Story: "the story can't be written: " + err.Error()})
		}
	}
	var noted *Plan
	if r.notes != nil {
		noted = r.notes.plan(r.history)
	}
	return Result{Seed: setup.Seed, Plan: o.Plan, Noted: noted, Fingerprint: fingerprint, Members: len(r.seats), Mixed: r.forced, Without: r.without, Simulated: r.world.Now(), Events: r.world.Count(),
		Ops: len(r.history), World: r.world.Counts, Counts: r.counts, Marks: marks, Failure: r.failure, Story: r.account(), Picture: r.checks.picture}
}

// newRunOf prepares a run, and takes over the source from which raft draws.
func newRunOf(setup Setup, tracer *world.Tracer) *Run {
	r := &Run{setup: setup, world: world.New(setup.Seed, tracer), gate: &call.Gate{Limits: setup.Limits}}
	r.gate.Limits.MinLeaseTTL = call.MinLeaseTTL(r.setup.Node.TickInterval, r.setup.Node.ElectionTicks)
	r.world.ByPlace(setup.Chance)
	rand.Reader = r.world.Draws(r.world.Stream("raft"))
	r.story = story{world: r.world, tracer: tracer}
	r.posts, r.whatIfs = newPosts(r), r.world.Stream("what if")
	r.proved, r.tokens = make(map[model.Caller]int64), make(map[string]*int64)
	r.passwords, r.secrets = make(map[string]string), secrets{r.world.Stream("keys for tokens")}
	r.checks, r.figures = newChecks(r), &figures{run: r, leader: make(map[uint64]uint64)}
	return r
}

// guarded turns a panic into a failure of the run: a member that panics has a bug.
func (r *Run) guarded(fn func()) {
	defer func() {
		if p := recover(); p != nil {
			r.failure = nil
			r.fail(r.panicked(p))
		}
	}()
	fn()
}

// fail ends the run: the first failure counts.
func (r *Run) fail(f *Failure) {
	if r.failure == nil && f.Promise != r.without {
		f.Story, f.at, f.event, f.judged = r.named(f.Story), r.world.Now(), r.world.Count(), r.checks.judging
		r.failure = f
		r.story.say("FAILURE of %s", f.Promise)
		f.lines = len(r.story.lines)
	}
}

func (r *Run) failFor(v *linearizability.Violation) {
	if v != nil {
		r.fail(&Failure{Promise: v.Promise, Story: v.Story, Subject: v.Subject, Differences: v.Differences})
	}
}

// stamp is the true time for what has an order: a little later than the last stamp, where that had the same time.
func (r *Run) stamp() uint64 {
	r.stamps = max(r.stamps+1, uint64(r.now()))
	return r.stamps
}

// now is the true time, in nanoseconds.
func (r *Run) now() int64 { return int64(r.world.Now()) }

// live is the course of a run: trouble, recovery, and recovery once more from nothing but what the disks hold.
func (r *Run) live() {
	r.addSeats()
	r.pass(beginnings())
	for _, s := range r.seats {
		r.faultAfter(s.boots.Duration(0, time.Second)+s.late, func() {
			if s.lives == 0 {
				s.boot(false)
			}
		})
	}
	for range r.setup.Clients {
		c := r.addClient()
		r.actAs(&c.connection, strconv.Itoa(c.id), append([]string{staffUser, rootUser}, guests...)...)
		if c.planned = true; !c.follows() {
			c.think()
		}
	}
	r.followClients()
	r.pass(allClients())
	r.beginFaults()
	r.advance(r.setup.Trouble, nil)
	r.heal()
	if slices.ContainsFunc(r.seats, func(s *seat) bool { return s.absent && !s.gone }) {
		r.recovers("after the faults end, without those who stay down")
		for _, s := range r.seats {
			s.absent = s.gone
		}
		r.bootAll()
	}
	r.recovers("after the faults end")
	if r.failure != nil {
		return
	}
	r.pass(afterTrouble())
	if r.failure == nil {
		r.pass(atTheEnd())
	}
}

// losesPower has all members lose their power at once, and recover from nothing but what their disks hold.
func (r *Run) losesPower() {
	r.story.say("power is lost everywhere at once")
	for _, s := range r.seats {
		s.crash(true)
		s.bootSoon()
	}
	r.recovers("after a loss of power of all members")
}

// twistsOrLoses ends the run with members whose memory fails, or with one member that is left.
func (r *Run) twistsOrLoses() {
	if !r.twists() {
		r.advance(r.world.Now()+agreeWithin, r.agreed) // time may have passed, in which clients went on with what they had begun
		r.lastOnes()
	}
}

// advance lets the world go on until a time, or until a condition holds or the run has failed. It says whether the condition came
// to hold.
func (r *Run) advance(until time.Duration, cond func() bool) bool {
	for r.failure == nil {
		if cond != nil && cond() {
			return true
		}
		if r.follows != nil && r.follows.Until > 0 && r.world.Now() > r.follows.Until {
			r.fail(&Failure{Promise: brokenOff, Story: fmt.Sprintf("it was not to go on after %v", r.follows.Until)})
			return false
		}
		if r.world.Count() > eventsMost {
			r.fail(&Failure{Promise: "liveness", Story: fmt.Sprintf("more than %d events in %v: the members keep each other busy",
				uint64(eventsMost), r.world.Now())})
			return false
		}
		if !r.world.Step(until) {
			return false
		}
		r.observe()
	}
	return false
}

// brokenOff is what ends a run at Plan.Until. It is no promise.
const brokenOff = "broken off"

// eventsMost bounds a run; the longest have some hundred thousand.
const eventsMost = 10_000_000
