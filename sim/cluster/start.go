package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// startAttempt starts a member as a server does: package boot determines its identity from its
// directory, flags or peers, and then opens it. boot's calls block, so the first step is a
// coroutine that events resume. The host counts as down until the second step.
type startAttempt struct {
	boot.Start
	replica  *Replica
	mayCrash bool
	damage   error         // the error of the previous start, or nil
	deadline time.Duration // when the operator gives up

	resume, stop func()
	yield        func(struct{}) bool
}

// startTimeout is how long an operator lets a start wait for peers.
const startTimeout = 10 * time.Second

// Start starts the member. With mayCrash, its host may crash during the start. A crashed or refused
// start is retried later.
func (s *Replica) Start(mayCrash bool) { s.beginStart(mayCrash, s.startFlags(s.Flags), nil) }

// Repair starts the member once with --repair-from-peers and the current member list. damage is the
// error of the last start, or nil if that found no data.
func (s *Replica) Repair(damage error) {
	f := s.Flags
	f.RepairFromPeers = true
	f.JoinExisting = true
	s.beginStart(!s.Cluster.Healed, s.startFlags(f), damage)
}

// startFlags returns f, with the current member list if the member joins an existing cluster.
func (s *Replica) startFlags(f boot.Flags) boot.Flags {
	if !f.JoinExisting && s.Joins == nil {
		return f // f lists the initial members
	}
	ownURLs := s.Peer.PeerURLs
	if s.listedURLs != nil {
		ownURLs = s.listedURLs // also after an interrupted repair
	}
	peers := []core.Peer{{Name: s.Name, PeerURLs: ownURLs}}
	if s.Cluster.Members == nil { // the members never change, but their addresses may
		if !slices.ContainsFunc(s.Cluster.Replicas, (*Replica).hasMoved) {
			return f
		}
		for _, o := range s.Cluster.Replicas {
			if o != s && o.listedURLs != nil {
				peers = append(peers, core.Peer{Name: o.Name, PeerURLs: o.listedURLs})
			}
		}
	}
	for _, m := range s.Cluster.Members {
		if !overlap(m.PeerURLs, ownURLs) {
			peers = append(peers,
				core.Peer{Name: s.Cluster.NameOf(port.MemberID(m.ID)), PeerURLs: m.PeerURLs})
		}
	}
	f.AdvertisePeerURLs, f.InitialCluster = ownURLs, cmp.Or(s.advisedInitialCluster, initialCluster(peers))
	s.advisedInitialCluster = ""
	return f
}

// hasMoved reports whether a replica's URLs in the member list differ from its flags.
func (s *Replica) hasMoved() bool {
	return s.listedURLs != nil && !slices.Equal(s.listedURLs, s.Flags.AdvertisePeerURLs)
}

// initialFlags returns the flags of a new replica.
func (s *Replica) initialFlags() boot.Flags {
	return boot.Flags{Name: s.Name, DataDir: filepath.FromSlash("/data"), Timeout: 2 * time.Second,
		AdvertisePeerURLs: s.Peer.PeerURLs, InitialClusterToken: setup.ClusterToken,
		InitialCluster: initialCluster(s.Cluster.Setup.Node.Bootstrap),
		Reachable:      s.Cluster.Setup.GrowTo > 0}
}

func initialCluster(peers []core.Peer) string {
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

// OpenDir opens the data directory that the flags name. fresh is datadir.Options.IgnoreOldFiles.
func (s *Replica) OpenDir(fresh bool) (*datadir.Dir, error) {
	return datadir.Open(s.Host.Tree(), s.Flags.DataDir, datadir.Options{
		WALDir: s.Flags.WALDir, WALPath: s.Flags.WALDir, IgnoreOldFiles: fresh,
		// No other process uses the directory.
		Lock: func(string) error { return nil }, Unlock: func() error { return nil },
	})
}

func (s *Replica) beginStart(mayCrash bool, flags boot.Flags, damage error) {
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
	attempt := &startAttempt{replica: s, mayCrash: mayCrash, damage: damage, deadline: c.World.Now() + startTimeout}
	attempt.Start = boot.Start{Flags: flags, FileSystem: s.Host.Tree(), Peers: attempt, Logger: s.Logger(),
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
		attempt.yield = yield
		alive = s.Host.RunWithCrash(crashAt, func() { identity, err = attempt.Begin(damage) })
	})
	s.pendingStart = attempt
	attempt.stop = stop
	attempt.resume = func() {
		if s.pendingStart != attempt {
			return
		}
		if _, waiting := next(); !waiting {
			s.pendingStart = nil
			attempt.handleIdentity(identity, alive, err)
		}
	}
	attempt.resume()
}

// claimAddress reports whether a member may start. One address is one machine, so a removed member
// no longer starts once its successor has. A successor waits for a repair on that machine.
func (s *Replica) claimAddress() bool {
	replicas := s.Cluster.Replicas
	urls := func(s *Replica) []string { return slices.Concat(s.listedURLs, s.repairURLs) }
	for i, other := range replicas {
		switch {
		case s.Cluster.Manual || !overlap(urls(s), urls(other)):
		case i > slices.Index(replicas, s) && s.Removed && other.Starts > 0:
			s.Retire()
			return false
		case i < slices.Index(replicas, s) && s.Starts == 0 && other.Removed && !other.Gone:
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

// abortStart stops a start that is waiting for peers, and reports whether there was one.
func (s *Replica) abortStart() bool {
	attempt := s.pendingStart
	s.pendingStart = nil
	if attempt != nil {
		attempt.stop()
	}
	return attempt != nil
}

// Close stops the coroutines of pending starts.
func (c *Cluster) Close() {
	for _, s := range c.Replicas {
		s.abortStart()
	}
}

// handleIdentity continues a start after boot has determined the member's identity, or has failed.
func (a *startAttempt) handleIdentity(identity boot.Identity, alive bool, err error) {
	s, c := a.replica, a.replica.Cluster
	switch {
	case s.Absent:
	case !alive:
		c.Story.Say("%s crashes before it has determined its identity", s.Name)
		s.StartSoon()
	case err != nil:
		notify2(c.On.Refused, s, err)
		s.Refused(err)
	case identity.Self != s.Peer.ID && a.hasOwnWAL():
		a.open(identity) // it refuses the WAL of its predecessor
	case identity.Self != s.Peer.ID:
		s.handOverTo(identity.Self)
	case a.JoinExisting != s.Flags.JoinExisting:
		c.Story.Say("%s finds nothing to repair", s.Name)
		s.StartSoon()
	default:
		if s.Joins != nil {
			s.Joins = append([]core.Peer{}, identity.Joins...) // empty if its record was lost
		}
		a.open(identity)
	}
}

// hasOwnWAL reports whether the WAL of the replica's member is still in place.
func (a *startAttempt) hasOwnWAL() bool {
	id, _, _, err := wal.ReadIdentity(a.FileSystem.Disk(a.Dir.LogPath()))
	return err == nil && id.Member == uint64(a.replica.Peer.ID)
}

// handOverTo handles a host that now belongs to member id, after a repair or an addition at its
// address. A replica stands for one member id, so the files are copied to the successor's host.
func (s *Replica) handOverTo(id port.MemberID) {
	c := s.Cluster
	c.Story.Say("%s now has the identity of %s", s.Name, c.NameOf(id))
	if !s.Removed { // the peer that responded lags
		s.StartSoon()
		return
	}
	s.Gone = true
	s.Absent = true
	successor := c.replicaOf(id)
	if successor == nil || successor.Starts > 0 || successor.Removed {
		return
	}
	successor.abortStart()
	successor.Host.Wipe()
	successor.Flags.DataDir = s.Flags.DataDir
	successor.Flags.WALDir = s.Flags.WALDir
	// Sometimes the operator leaves --repair-from-peers set.
	successor.Flags.RepairFromPeers = successor.crashRNG.Permille(300)
	for _, dir := range []string{s.Flags.DataDir, s.Flags.WALDir} {
		if dir != "" {
			successor.Host.Tree().Copy(s.Host.Tree(), dir, dir)
		}
	}
	c.Counts.Repaired++
	successor.Start(!c.Healed)
}

func (a *startAttempt) open(identity boot.Identity) {
	s, c := a.replica, a.replica.Cluster
	s.Host.Begin()
	s.Starts = s.Starts + 1
	s.StartPlanned = false // another start may have been planned while this one waited
	undoLog := s.Host.Tree().Mount(a.Dir.LogPath(), s.Host.Disk(DiskNames[0]))
	undoSnapshots := s.Host.Tree().Mount(a.Dir.SnapshotPath(), s.Host.Disk(DiskNames[1]))
	p, config := &Process{Replica: s, start: &a.Start}, s.Config()
	config.RunID, config.Name, config.ClientURLs = s.idRNG.Uint64(), s.Name, s.ClientURLs(s.Starts)
	if c.Setup.Users || c.Setup.Publishing {
		p.SigningKey = token.NewKey(sha256.Sum256(binary.BigEndian.AppendUint64(nil, config.RunID)))
		config.SigningKey = p.SigningKey.Public()
	}
	config.StrictReconfig = c.Setup.Limits.StrictReconfig
	ports, crashAt := p.ports(), -1
	if n, crash := s.startRNG.Intn(12), s.startRNG.Permille(150); crash && a.mayCrash {
		crashAt = n
	}
	var err error
	open := func() error {
		p.Member, err = a.Open(identity, config, ports)
		if err != nil {
			notify2(c.On.Refused, s, err)
		}
		return err
	}
	for _, f := range c.On.Opening {
		if p.Member == nil && f(s, open) {
			return
		}
	}
	alive := true
	if p.Member == nil {
		alive = s.Host.RunWithCrash(crashAt, func() { _ = open() })
	}
	switch {
	case !alive:
		c.Story.Say("%s crashes during startup", s.Name)
		s.Crash(s.startRNG.Permille(500))
		s.StartSoon()
	case err != nil:
		s.Host.Crash(false)
		undoSnapshots() // checks keep inspecting the member's previous files
		undoLog()
		s.Refused(err)
	default:
		c.Story.Say("%s starts, incarnation %d", s.Name, s.Starts)
		s.Process = p
		notify(c.On.Started, p)
		s.Host.Attach(processAdapter{p})
		s.Host.Do(0, world.Boot, func() {}) // ensure a first turn
	}
}

// Refused handles a failed start. It retries if an AllowedExit applies, and otherwise fails the
// run.
func (s *Replica) Refused(err error) {
	if s.findAllowedExit(err, true) == nil {
		s.Cluster.Failf("recoverability", "%s can't start: %v", s.Name, err)
		return
	}
	s.Cluster.Story.Say("%s can't start: %v", s.Name, err)
	s.StartSoon()
}

// finishRepair removes the record of a repair, if any, once the member has joined and has regained
// its vote.
func (p *Process) finishRepair() {
	if p.start == nil || p.repairDone || p.Published == 0 {
		return
	}
	isVoter := true
	err := p.start.Finish(p.Replica.Peer.ID, func() bool {
		isVoter = !p.Member.Status().Learner
		return isVoter
	})
	if err != nil {
		p.Replica.Cluster.Failf("recoverability", "%s: %v", p.Replica.Name, err)
	}
	p.repairDone = isVoter
}
