package cluster

import (
	"cmp"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// startAttempt is one start of a member, as a server makes it: package boot finds out who the member is,
// from its directory, its flags or the others, and then opens it. boot's calls block. So the first
// part is a coroutine, which events resume. Its host counts as down until the second.
type startAttempt struct {
	boot.Start
	seat     *Seat
	mayCrash bool
	damage   error         // why the start before it has failed, or nil
	deadline time.Duration // when its operator gives up

	resume, stop func()
	yield        func(struct{}) bool
}

// startTimeout is how long an operator looks at a start that waits for others.
const startTimeout = 10 * time.Second

// Start starts the member. With mayCrash its host may die in the middle of the start. Where that
// happens, or the start is refused, another one follows later.
func (s *Seat) Start(mayCrash bool) { s.beginStart(mayCrash, s.startFlags(s.Flags), nil) }

// Repair starts the member once with --repair-from-peers, and with flags that name the members of
// today. damage is why the last start was refused; nil: it has found no data.
func (s *Seat) Repair(damage error) {
	f := s.Flags
	f.RepairFromPeers, f.JoinExisting = true, true
	s.beginStart(!s.Cluster.Healed, s.startFlags(f), damage)
}

// startFlags names the members of today, for one who joins.
func (s *Seat) startFlags(f boot.Flags) boot.Flags {
	if !f.JoinExisting && s.Joins == nil {
		return f // it names the initial members
	}
	ownURLs := s.Peer.PeerURLs
	if s.listedURLs != nil {
		ownURLs = s.listedURLs // also after a repair that was interrupted
	}
	peers := []node.Peer{{Name: s.Name, PeerURLs: ownURLs}}
	if s.Cluster.Members == nil { // the members never change, but their addresses may
		if !slices.ContainsFunc(s.Cluster.Seats, (*Seat).hasMoved) {
			return f
		}
		for _, o := range s.Cluster.Seats {
			if o != s && o.listedURLs != nil {
				peers = append(peers, node.Peer{Name: o.Name, PeerURLs: o.listedURLs})
			}
		}
	}
	for _, m := range s.Cluster.Members {
		if !overlap(m.PeerURLs, ownURLs) {
			peers = append(peers,
				node.Peer{Name: s.Cluster.NameOf(port.MemberID(m.ID)), PeerURLs: m.PeerURLs})
		}
	}
	f.AdvertisePeerURLs, f.InitialCluster = ownURLs, cmp.Or(s.advisedInitialCluster, initialCluster(peers))
	s.advisedInitialCluster = ""
	return f
}

// hasMoved reports whether the member list has other URLs for a seat than its first flags.
func (s *Seat) hasMoved() bool {
	return s.listedURLs != nil && !slices.Equal(s.listedURLs, s.Flags.AdvertisePeerURLs)
}

// initialFlags are those that a new seat has.
func (s *Seat) initialFlags() boot.Flags {
	return boot.Flags{Name: s.Name, DataDir: filepath.FromSlash("/data"), Patience: 2 * time.Second,
		AdvertisePeerURLs: s.Peer.PeerURLs, InitialClusterToken: setup.ClusterToken,
		InitialCluster: initialCluster(s.Cluster.Setup.Node.Bootstrap),
		Reachable:      s.Cluster.Setup.GrowTo > 0}
}

func initialCluster(peers []node.Peer) string {
	var all []string
	for _, p := range peers {
		for _, url := range p.PeerURLs {
			all = append(all, p.Name+"="+url)
		}
	}
	return strings.Join(all, ",")
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(url string) bool { return slices.Contains(b, url) })
}

// OpenDir opens the data directory that the flags name. anew is datadir.Options.Anew.
func (s *Seat) OpenDir(fresh bool) (*datadir.Dir, error) {
	return datadir.Open(s.Host.Tree(), s.Flags.DataDir, datadir.Options{
		WALDir: s.Flags.WALDir, WALPath: s.Flags.WALDir, Anew: fresh,
		// nobody else works here
		Lock: func(string) error { return nil }, Unlock: func() error { return nil },
	})
}

func (s *Seat) beginStart(mayCrash bool, flags boot.Flags, damage error) {
	c := s.Cluster
	if s.pendingStart != nil || s.Host.Up() {
		s.StartPlanned = false // another start came first
	}
	if s.Host.Up() || s.Absent || s.pendingStart != nil || c.Effects.Has(s.Host, effect.Down) {
		return
	}
	if !s.claimAddress() {
		s.StartPlanned = false
		s.StartSoon()
		return
	}
	notify(c.On.Starting, s) // which may call StartSoon
	s.StartPlanned, s.RefusalsAtStart = false, s.Refusals()
	b := &startAttempt{seat: s, mayCrash: mayCrash, damage: damage, deadline: c.World.Now() + startTimeout}
	b.Start = boot.Start{Flags: flags, Machine: s.Host.Tree(), Others: b, Logger: s.Logger(),
		OpenDir:  func() (*datadir.Dir, error) { return s.OpenDir(false) },
		CloseDir: func() error { return nil }}
	crashAt := -1
	if n, crash := s.crashRNG.Intn(25), s.crashRNG.Permille(150); crash && mayCrash {
		crashAt = n
	} else if mayCrash && flags.RepairFromPeers && s.crashRNG.Permille(300) {
		crashAt = s.crashRNG.Intn(100) // a repair takes many more steps
	}
	var identity boot.Identity
	var err error
	alive := false
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		b.yield = yield
		alive = s.Host.BurnFuse(crashAt, func() { identity, err = b.Begin(damage) })
	})
	s.pendingStart, b.stop = b, stop
	b.resume = func() {
		if s.pendingStart != b {
			return
		}
		if _, waiting := next(); !waiting {
			s.pendingStart = nil
			b.handleIdentity(identity, alive, err)
		}
	}
	b.resume()
}

// claimAddress reports whether a member may start. One address is one machine, so a removed member
// no longer starts once its successor has. A successor waits for a repair on that machine.
func (s *Seat) claimAddress() bool {
	seats := s.Cluster.Seats
	urls := func(s *Seat) []string { return slices.Concat(s.listedURLs, s.repairURLs) }
	for i, other := range seats {
		switch {
		case s.Cluster.ByHand || !overlap(urls(s), urls(other)):
		case i > slices.Index(seats, s) && s.Removed && other.Starts > 0:
			s.Retire()
			return false
		case i < slices.Index(seats, s) && s.Starts == 0 && other.Removed && !other.Gone:
			if other.repairURLs != nil {
				return false
			}
			if other.pendingStart != nil {
				other.Retire()
			}
		}
	}
	return true
}

// abortStart ends a start that waits for others, if there is one.
func (s *Seat) abortStart() bool {
	b := s.pendingStart
	if s.pendingStart = nil; b != nil {
		b.stop()
	}
	return b != nil
}

// Close ends what a run has left.
func (c *Cluster) Close() {
	for _, s := range c.Seats {
		s.abortStart()
	}
}

// handleIdentity goes on when boot has found out who the member is, or why it can't.
func (b *startAttempt) handleIdentity(identity boot.Identity, alive bool, err error) {
	s, c := b.seat, b.seat.Cluster
	switch {
	case s.Absent:
	case !alive:
		c.Story.Say("%s dies before it knows who it is", s.Name)
		s.StartSoon()
	case err != nil:
		notify2(c.On.Refused, s, err)
		s.Refused(err)
	case identity.Self != s.Peer.ID && b.hasOwnWAL():
		b.open(identity) // it refuses the WAL of its predecessor
	case identity.Self != s.Peer.ID:
		s.handOverTo(identity.Self)
	case b.JoinExisting != s.Flags.JoinExisting:
		c.Story.Say("%s finds nothing to repair", s.Name)
		s.StartSoon()
	default:
		if s.Joins != nil {
			s.Joins = append([]node.Peer{}, identity.Joins...) // none, if its note was lost
		}
		b.open(identity)
	}
}

// hasOwnWAL reports whether the WAL of the seat's member is still in place.
func (b *startAttempt) hasOwnWAL() bool {
	id, _, _, err := wal.Whose(b.Machine.Disk(b.Dir.LogPath()))
	return err == nil && id.Member == uint64(b.seat.Peer.ID)
}

// handOverTo is told that the seat's machine has come to be another member's: by a repair, or as that
// one was added at its address. A seat is one member's, so the files go to the other one's host.
func (s *Seat) handOverTo(id port.MemberID) {
	c := s.Cluster
	c.Story.Say("%s finds that it is to be %s", s.Name, c.NameOf(id))
	if !s.Removed { // whom it has asked lags
		s.StartSoon()
		return
	}
	s.Gone, s.Absent = true, true
	successor := c.seatOf(id)
	if successor == nil || successor.Starts > 0 || successor.Removed {
		return
	}
	successor.abortStart()
	successor.Host.Wipe()
	successor.Flags.DataDir, successor.Flags.WALDir = s.Flags.DataDir, s.Flags.WALDir
	successor.Flags.RepairFromPeers = successor.crashRNG.Permille(300) // nobody has dropped the flag
	for _, dir := range []string{s.Flags.DataDir, s.Flags.WALDir} {
		if dir != "" {
			successor.Host.Tree().Copy(s.Host.Tree(), dir, dir)
		}
	}
	c.Counts.Repaired++
	successor.Start(!c.Healed)
}

// open opens the member.
func (b *startAttempt) open(identity boot.Identity) {
	s, c := b.seat, b.seat.Cluster
	s.Host.Begin()
	s.Starts, s.StartPlanned = s.Starts+1, false // one may have been planned while this one waited
	undoLog := s.Host.Tree().Mount(b.Dir.LogPath(), s.Host.Disk(DiskNames[0]))
	undoSnapshots := s.Host.Tree().Mount(b.Dir.SnapshotPath(), s.Host.Disk(DiskNames[1]))
	p, config := &Process{Seat: s, start: &b.Start}, s.Config()
	config.Life, config.Name, config.ClientURLs = s.idRNG.Uint64(), s.Name, s.ClientURLs(s.Starts)
	config.StrictReconfig = c.Setup.Limits.StrictReconfig
	ports, crashAt := p.ports(), -1
	if n, crash := s.startRNG.Intn(12), s.startRNG.Permille(150); crash && b.mayCrash {
		crashAt = n
	}
	var err error
	open := func() error {
		if p.Member, err = b.Open(identity, config, ports); err != nil {
			notify2(c.On.Refused, s, err)
		}
		return err
	}
	for _, f := range c.On.Opening {
		if p.Member == nil && f(s, open) {
			return
		}
	}
	alive := p.Member != nil || s.Host.BurnFuse(crashAt, func() { _ = open() })
	switch {
	case !alive:
		c.Story.Say("%s dies while it starts", s.Name)
		s.Crash(s.startRNG.Permille(500))
		s.StartSoon()
	case err != nil:
		s.Host.Crash(false)
		undoSnapshots() // checks go on to look at what the member has had last
		undoLog()
		s.Refused(err)
	default:
		c.Story.Say("%s starts, life %d", s.Name, s.Starts)
		s.Process = p
		notify(c.On.Started, p)
		s.Host.Attach(processAdapter{p})
		s.Host.Do(0, world.Boot, func() {}) // a first turn, whatever comes
	}
}

// Refused judges a start that has ended with an error.
func (s *Seat) Refused(err error) {
	if s.findExcuse(err, true) == nil {
		s.Cluster.Failf("recoverability", "%s can't start: %v", s.Name, err)
		return
	}
	s.Cluster.Story.Say("%s can't start: %v", s.Name, err)
	s.StartSoon()
}

// finishRepair removes the note of a repair, if there is one, once the member has joined and has
// the vote that it is owed.
func (p *Process) finishRepair() {
	if p.start == nil || p.repairDone || p.Published == 0 {
		return
	}
	isVoter := true
	err := p.start.Finish(p.Seat.Peer.ID, func() bool {
		isVoter = !p.Member.Status().Learner
		return isVoter
	})
	if err != nil {
		p.Seat.Cluster.Failf("recoverability", "%s: %v", p.Seat.Name, err)
	}
	p.repairDone = isVoter
}
