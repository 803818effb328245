package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

var markFoundOut = mark.New("a member finds out that its disks are an old copy, and ends")

// seat is one member's place in the cluster, over all its lives.
type seat struct {
	run  *Run
	peer node.Peer
	host *world.Host
	name string
	// now is the member while it lives; nil in between.
	now *resident

	lives     int
	diskFault bool            // a disk fault is in force
	hurts     uint64          // disk operations that had failed on demand when this life began
	comeback  bool            // a start is scheduled
	harm      *harm           // damage that the next start is to find; nil: none
	twisted   bool            // its memory fails, or is about to (twists); no client is let in
	twistedAt uint64          // the first entry that may be wrong here; 0: none
	named     bool            // it has found out that its state is wrong
	stood     bool            // it has started in spite of harm, some of which may still be on its disks
	owed      *logState       // as harm.owed, when the last life ended with defects on its disks
	older     *world.Image    // of the log, some time ago; nil: none yet
	absent    bool            // left out of the recovery
	damaged   bool            // the member has found damage on its disks
	spoilt    bool            // values on its disk were damaged at some time
	looked    time.Duration   // when inNeed was found out
	inNeed    bool            // it needs a value that is damaged on its disk
	repaired  map[string]bool // files whose defects the run has mended; looked up, never ranged over
	installed uint64          // the last entry of the snapshot that the member has taken over last
	stopping  bool
	cutFrom   [][]*seat // whom the member is cut off from, for each reason there is (isolate)
	boots     *prng.Source
	runs      *prng.Source // draws the number of each run (node.Config.Life)
	losses    *prng.Source // draws what the operator does when a member refuses to start
	diskState
	membershipState
	build  build
	ballot ballot
}

// resident is a member in one life: it takes the host's events to the member, and what the member tells its observer to the checks.
type resident struct {
	seat   *seat
	member *node.Member
	role   node.Role
	term   uint64
	// ledUntil is when it ceased to lead; 0: it never did.
	ledUntil int64
	failed   bool
	// removed is the revision below which the member has removed everything.
	removed int64
	leaders knownLeaders
	// published is the life whose addresses the member has published; 0: none yet.
	published int
	carrier   *carrier
	// encodings are what the streams of watches share.
	encodings watch.Encodings
	// applies is the entry that is being applied, and reads how often its disk had been read before.
	applies node.LogEntry
	reads   uint64
	// surveyed is the entry after which it was surveyed last.
	surveyed uint64
	// promised is what it has told others. committed is its commit index after the last turn, and
	// led the last term in which it has led at the end of one.
	promised       replicas.Promised
	committed, led uint64
	// syncs are those of its disks after the last turn, and step how far it was in a change of the
	// members then, whose first step came with the entry changeFrom.
	syncs, changeFrom uint64
	step              changeStep
	roots             roots
	garbage           garbage
}

var (
	_ world.Process = (*resident)(nil)
	_ node.Observer = (*resident)(nil)
)

func (r *Run) addSeats() {
	peers, cluster := r.setup.bootstrap()
	r.setup.Node.ClusterID = cluster
	r.checks.headers.Cluster = cluster
	r.setup.Node.Bootstrap = peers
	r.addWays()
	for i, p := range peers {
		r.newSeat(p, r.setup.Drift[i])
	}
	r.world.Net().SetWeather(r.setup.Fair)
	if r.setup.NoticedEnds {
		r.world.Net().TellOfEnds()
	}
}

// newSeat makes a place for a member.
func (r *Run) newSeat(p node.Peer, drift int64) *seat {
	s := &seat{run: r, peer: p, host: r.world.AddHost(p.ID, drift), name: p.Name, repaired: map[string]bool{}, boots: r.world.Stream("boots " + p.Name),
		runs: r.world.Stream("runs " + p.Name), losses: r.world.Stream("losses " + p.Name)}
	r.story.tracer.Name(uint64(p.ID), p.Name)
	s.host.Disk("wal").Tight(r.setup.TightDisks)
	if r.setup.Joined > 0 {
		s.host.JoinTurns(r.setup.Joined)
	}
	r.seats, r.names = append(r.seats, s), nil
	r.ways.place(s)
	for _, o := range r.seats {
		r.world.Net().SetLinkWeather(s.host, o.host, r.setup.Fair)
		r.world.Net().SetLinkWeather(o.host, s.host, r.setup.Fair)
	}
	return s
}

// boot starts the member. With mayDie its host may die in the middle of the start. Where that happens, or the disk fails, another start follows
// later.
func (s *seat) boot(mayDie bool) {
	if s.host.Up() || s.absent || s.run.succeeded {
		return
	}
	s.run.posts.begins(s) // which may call bootSoon
	s.comeback = false
	s.host.Begin()
	s.lives++
	s.hurts = s.hurtsNow()
	res := &resident{seat: s}
	cfg := s.config(s.run.setup.Node)
	cfg.ID, cfg.Life, cfg.KnownFormat = s.peer.ID, s.runs.Uint64(), s.build.known
	setup := &s.run.setup
	ports := node.Ports{
		Clock:        s.host.Clock(),
		Network:      &courier{s.host.Network(), s, res},
		WALDisk:      s.host.Disk("wal"),
		SnapshotDisk: guardedDisk{s.host.Disk("snap"), res},
		WALLane:      timedLane{s.host.Lane(setup.DiskLeast, setup.DiskMost), res},
		SnapshotLane: timedLane{s.host.Lane(setup.DiskLeast, 4*setup.DiskMost), res},
		ReachLane:    s.host.Lane(setup.DiskLeast, setup.DiskMost),
		HistoryLane:  s.host.Lane(setup.DiskLeast, setup.DiskMost),
		ScrubLane:    s.host.LaneApart("scrub", setup.DiskLeast, setup.DiskMost),
		ValueLane:    s.host.LaneApart("values", setup.DiskLeast, setup.DiskMost),
		Logger:       logger{s},
		Observer:     res,
		Calendar:     calendar{s.run},
	}
	if s.host.Lanes() != len(lanes) {
		panic(fmt.Sprintf("sim: a member has the lanes %v, and is given %d", lanes, s.host.Lanes()))
	}
	fuse := -1
	if n, die := s.boots.Intn(12), s.boots.Permille(150); die && mayDie {
		fuse = n
	}
	var err error
	open := func() error {
		if res.member, err = node.Open(cfg, ports); err != nil {
			s.run.camera.notice(s, "stop", "refuses to start: %v", err)
		}
		return err
	}
	if s.bootHarmed(open) || res.member == nil && s.bootDefective(open) {
		s.host.Crash(false)
		if !s.repairs() {
			s.bootSoon()
		}
		return
	}
	alive := res.member != nil || s.host.BurnFuse(fuse, func() { _ = open() })
	switch {
	case !alive:
		s.run.story.say("%s dies while it starts", s.name)
		s.crash(s.boots.Permille(500))
		s.bootSoon()
	case err != nil:
		s.host.Crash(false)
		if !s.tooOld(err) && !s.excused(err) || s.lacksRoomForValues(err) {
			s.run.fail(&Failure{Promise: "recoverability", Story: fmt.Sprintf("%s can't start: %v", s.name, err)})
			return
		}
		s.run.story.say("%s can't start: %v", s.name, err)
		s.bootSoon()
	default:
		s.run.story.say("%s starts, life %d", s.name, s.lives)
		s.now, res.carrier = res, newCarrier(res)
		res.promised.Started(stored(res.member))
		res.leaders.since = s.host.Clock().Now()
		s.host.Attach(res)
		s.host.Do(0, world.Boot, res.publish) // a first turn, whatever comes
	}
}

// excused says whether the member may fail with this error: its disk must have refused it something in this life. Corruption, and a log that is
// missing or another's, are never excused here: whoever damages a disk notes it as harm.
func (s *seat) excused(err error) bool {
	return s.hurtsNow() > s.hurts && !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, node.ErrLogMissing) && !errors.Is(err, wal.ErrIdentity)
}

func (s *seat) hurtsNow() (n uint64) {
	for _, name := range diskNames {
		n += s.host.Disk(name).Hurts()
	}
	return n
}

// bootSoon schedules a start.
func (s *seat) bootSoon() {
	if s.comeback || s.run.byHand {
		return
	}
	s.comeback = true
	wait := s.boots.Duration(50*time.Millisecond, 2*time.Second)
	if s.boots.Permille(300) {
		wait = s.boots.Duration(time.Second, 20*time.Second)
	}
	if s.run.healed {
		wait = s.boots.Duration(0, 500*time.Millisecond)
	}
	s.run.world.After(wait, world.Fault, func() { s.boot(!s.run.healed) })
}

// crash ends the member's life at once. Without power, its disks lose what they please of the unsynced.
func (s *seat) crash(power bool) {
	if !s.host.Up() {
		return
	}
	s.now, s.stopping = nil, false
	s.noteOwed()
	before := s.run.world.Counts
	s.host.Crash(power)
	s.tellLosses(before)
	s.forgive()
}

// Receive implements world.Process.
func (r *resident) Receive(from port.MemberID, payload []byte) {
	r.seat.reads(payload)
	r.seat.tellMessage(from, payload)
	r.mayReadSlowly(payload)
	r.member.Receive(from, r.seat.mishears(payload))
}

// Greeted implements world.Process.
func (r *resident) Greeted(from port.MemberID, f port.Formats) {
	r.seat.run.story.sayOf(ofTrifles, "%s greets %s: it reads format versions up to %d", r.seat.run.nameOf(from), r.seat.name, f.Reads.Known().Newest)
	r.member.Greeted(from, f)
}

// Dismissed implements world.Process.
func (r *resident) Dismissed(by port.MemberID) {
	r.seat.run.story.say("%s tells %s that it was removed", r.seat.run.nameOf(by), r.seat.name)
	r.member.Dismissed(by)
}

// Gone implements world.Process.
func (r *resident) Gone(peer port.MemberID) {
	r.seat.run.story.say("%s finds that the process of %s has ended", r.seat.name, r.seat.run.nameOf(peer))
	r.member.Gone(peer)
}

// EndTurn implements world.Process. Calls that the turn has woken may begin another one.
func (r *resident) EndTurn() {
	for r.endTurn(); r.carrier.runPrompt(); {
		r.endTurn()
	}
}

func (r *resident) endTurn() {
	r.beforeTurnEnd()
	r.member.EndTurn()
	r.afterTurn()
	r.survey()
	r.endSlowRead()
	r.spaceComesBack()
	if to := r.member.CompactedTo(); to != r.removed {
		r.removed = to
		r.seat.run.checks.swept(r)
	}
}

// Writing implements node.Observer.
func (r *resident) Writing(first, last uint64, durable bool) {
	r.seat.run.camera.writing(r.seat, first, last, durable)
	if r.role == node.Leader && !durable {
		r.seat.run.checks.turns.writes(first, last, r.seat.run.now())
	}
}

// Committed implements node.Observer.
func (r *resident) Committed(e node.LogEntry) {
	r.applies, r.reads = e, r.seat.host.Disk("snap").Reads()
	if r.seat.twistedAt > 0 {
		return // what it has is wrong, and so may be all that follows
	}
	r.seat.applies(e.Index)
	r.seat.run.story.applied(r, e)
	r.seat.run.camera.applies(r.seat, e)
	r.seat.run.checks.committed(r, e)
	r.seat.run.flood.works(r.seat, e)
}

// Applied implements node.Observer.
func (r *resident) Applied(s node.StateMark) {
	r.appliedInMemory()
	r.seat.run.world.Note(world.Applied, uint64(r.seat.peer.ID), s.Index, s.Hash)
	if r.seat.twistedAt == 0 {
		r.seat.run.checks.state(r, s, false)
	}
}

// Installed implements node.Observer.
func (r *resident) Installed(s node.StateMark) {
	r.seat.run.world.Note(world.Applied, uint64(r.seat.peer.ID), s.Index, s.Hash)
	r.seat.run.counts.Installed++
	r.seat.applies(s.Index)
	r.seat.installed = s.Index
	r.seat.run.camera.notice(r.seat, "snapshot", "takes over the leader's snapshot of entry %d", s.Index)
	r.seat.run.story.say("%s takes over a snapshot of entry %d", r.seat.name, s.Index)
	if r.seat.twistedAt == 0 {
		r.seat.run.checks.state(r, s, true)
	}
	for _, w := range r.seat.run.watchers {
		if w.stream != nil && w.stream.res == r {
			w.stream.unsure()
		}
	}
}

// CatchingUp implements node.Observer.
func (r *resident) CatchingUp(follower port.MemberID, snapshot bool) {
	run := r.seat.run
	if snapshot {
		run.counts.SnapshotsSent++
	} else {
		run.counts.LogsSent++
	}
	run.lagging.catchingUp(follower, snapshot)
}

// SnapshotSent implements node.Observer.
func (r *resident) SnapshotSent(port.MemberID, bool) {}

// Damaged implements node.Observer.
func (r *resident) Damaged(file string, offset int64, mended bool) {
	r.seat.scrubbed(file, offset, mended)
	r.disturb(stuckTicks)
}

// RoleChanged implements node.Observer.
func (r *resident) RoleChanged(s node.Standing) {
	r.seat.run.story.say("%s is %v in term %d, leader %s", r.seat.name, s.Role, s.Term, r.seat.run.nameOf(s.Leader))
	r.seat.run.camera.becomes(r.seat, s)
	r.seat.run.checks.headers.Reached(s.Term, s.Role == node.Leader)
	r.leaders.turn(s.Leader, r.seat.host.Clock().Now())
	if s.Role == node.Leader {
		r.seat.run.checks.leads(r, s.Term)
		if r.role != node.Leader {
			r.seat.run.counts.Leaders++
			if r.seat.run.onLeader != nil {
				r.seat.run.onLeader(r)
			}
		}
	}
	if r.role == node.Leader && s.Role != node.Leader {
		r.ledUntil = r.seat.run.now()
	}
	r.seat.run.infancy.turns(r, s.Role)
	r.seat.run.lostVote.turns(r, s.Term, s.Role)
	r.role, r.term = s.Role, s.Term
}

// Failed implements node.Observer.
func (r *resident) Failed(err error) {
	s := r.seat
	s.run.story.say("%s fails: %v", s.name, err)
	s.run.camera.notice(s, "stop", "stops: %v", err)
	r.failed = true
	if r.isNamed(err) {
		return
	}
	if errors.Is(err, port.ErrNoSpace) && !s.host.Disk("wal").Bounded() {
		s.run.fail(&Failure{Promise: "a member whose log has room does not end for want of room for a snapshot", Story: fmt.Sprintf("%s: %v", s.name, err)})
		return
	}
	refused, outdated, tooOld, dismissed := s.forgetful(err), s.outdated(err), s.tooOld(err), s.dismissed(err)
	if !refused && !outdated && !tooOld && !dismissed && !s.excused(err) && !s.unreceived(err) {
		s.run.fail(&Failure{Promise: "availability", Story: fmt.Sprintf("%s failed without a fault of its disk: %v", s.name, err)})
	}
	switch {
	case outdated:
		markFoundOut.Hit()
	case tooOld, dismissed:
	case !refused:
		s.run.counts.Failed++
	}
	s.run.world.After(0, world.Fault, func() {
		if s.now == r {
			s.crash(false) // the process exits
			if refused && !s.run.byHand {
				s.refused(s.losses)
			}
			s.bootSoon()
		}
	})
}

func (r *Run) nameOf(id port.MemberID) string {
	for _, s := range r.seats {
		if s.peer.ID == id {
			return s.name
		}
	}
	return "none"
}

// leader returns the seat of a member that leads, as far as it knows; nil if there is none.
func (r *Run) leader() *seat {
	var best *seat
	var term uint64
	for _, s := range r.seats {
		if s.now != nil && s.now.role == node.Leader {
			if t := s.now.member.Status().Term; best == nil || t > term {
				best, term = s, t
			}
		}
	}
	return best
}

// logger takes the members' log lines to the story.
type logger struct{ seat *seat }

// Muted implements port.MutedLogger.
func (l logger) Muted() bool { return !l.seat.run.story.telling }

// Log implements port.Logger.
func (l logger) Log(level port.Level, msg string, kv ...any) {
	if !l.seat.run.story.telling {
		return
	}
	l.seat.run.story.logLine(l.seat.name, level, msg, kv)
}
