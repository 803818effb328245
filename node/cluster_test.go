package node

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/legacytest"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// cluster is a few members in a simulated world, in which a test decides who hears whom, and when
// time passes. Nothing there is left to chance.
type cluster struct {
	t       *testing.T
	config  core.Config
	world   *world.World
	members []*testMember
	lives   uint64        // of all members
	bucket  *world.Bucket // for backups; nil: there are none
	// lose says whether a message is lost; nil: none is. It may keep a copy of it.
	lose func(from, to port.MemberID, payload []byte) bool
}

// testMember is a member across its restarts. It is the member's observer, too, and stands
// between it and its host.
type testMember struct {
	recipients     uint64 // see Config
	endsEncryption bool
	moves          uint64 // counts reboots and copies of its disk

	core.NopObserver
	c    *cluster
	id   port.MemberID
	host *world.Host
	*world.NetworkPort
	lanes [6]*world.Lane
	disk  *world.Disk
	// refused, unless nil, is why the disk takes no snapshot, and unsynced why it can't sync files of
	// values.
	refused, unsynced error
	// valuesMost is how many bytes of files of values the disk has room for; 0: any.
	valuesMost int64
	// walFree, unless 0, is the free space that the WAL sees, as if it had a disk of its own.
	walFree int64
	// memoryLimit, unless nil, lets its next member monitor its space.
	memoryLimit func() space.Limit
	// size is how many bytes the disk has room for in all; 0: any. Only the log may go beyond it.
	size    int64
	member  *Member        // nil: it is down
	cut     bool           // from all others
	known   format.Version // the newest that its next member reads; 0: all
	formats port.Formats   // as its member says
	peers   []port.Peer    // as its member says
	// joins are the members that it is told of, if it was added to a running cluster.
	joins    []core.Peer
	opened   bool // the disk has a beginning of its own
	entries  []entry
	deaf     bool // takes no note of entries
	failed   error
	lines    map[port.Level][]string // logged
	damaged  []string                // the files that were found damaged while the member ran
	repaired []string                // those of them that were repaired
	// snapshotsSent counts those for followers. snapshotArrived, unless nil, is called as the member
	// hears that one is there.
	snapshotsSent   int
	snapshotArrived func()
}

// entry is a committed entry as a member told its observer.
type entry struct {
	index, term uint64
	batch       *logentry.Proposal // nil: none
}

const (
	hop  = time.Millisecond     // what a message takes
	work = 3 * time.Millisecond // what a piece of work in a lane takes
)

// newCluster opens n members with the ids 1 to n.
func newCluster(t *testing.T, n int, change func(*core.Config)) *cluster {
	t.Helper()
	c := newSeats(t, n, change)
	for _, s := range c.members {
		s.open()
	}
	return c
}

// newSeats makes places for n members with the ids 1 to n; none of them is opened.
func newSeats(t *testing.T, n int, change func(*core.Config)) *cluster {
	t.Helper()
	// Raft draws its election timeouts from there. Tests of this package do not run in parallel.
	reader := rand.Reader
	t.Cleanup(func() { rand.Reader = reader })
	rand.Reader = io.Reader(mathrand.NewChaCha8([32]byte{1}))
	c := &cluster{t: t, config: core.Config{ClusterID: 1, SegmentBytes: 1 << 20}, world: world.New(1, nil)}
	c.world.Punctual()
	for i := range n {
		id := port.MemberID(i + 1)
		c.config.Bootstrap = append(c.config.Bootstrap, c.peer(id))
	}
	if change != nil {
		change(&c.config)
	}
	for _, p := range c.config.Bootstrap {
		c.newMember(p.ID)
	}
	return c
}

func (c *cluster) newMember(id port.MemberID) *testMember {
	s := &testMember{c: c, id: id, host: c.world.AddHost(id, 0), disk: world.NewDisk()}
	c.world.Net().SetConditions(world.LinkConditions{MinDelay: hop, MaxDelay: hop})
	c.members = append(c.members, s)
	return s
}

func (s *testMember) open() {
	s.c.t.Helper()
	if err := s.tryOpen(); err != nil {
		s.c.t.Fatalf("member %d: %v", s.id, err)
	}
}

// config is what the member is told.
func (s *testMember) config() core.Config {
	config := s.c.config
	config.ID, config.KnownFormat = s.id, cmp.Or(s.known, config.KnownFormat)
	if len(s.joins) > 0 {
		config.Bootstrap, config.Joins = nil, s.joins
		if s.opened {
			config.Joins = nil // only a first start is told who the others are
		}
	}
	return config
}

func (s *testMember) ports() Ports {
	return Ports{
		Clock: s.host.Clock(), WallClock: s, Network: s, Logger: s, Observer: s,
		WALDisk: picky{s.disk, s}, SnapshotDisk: picky{s.disk, s},
		WALLane: s.lanes[0], SnapshotLane: s.lanes[1], WatermarkLane: s.lanes[2],
		HistoryLane: s.lanes[3], ScrubLane: s.lanes[4], ValueLane: s.lanes[5],
	}
}

// tryOpen opens the member, or says why it does not start.
func (s *testMember) tryOpen() error {
	s.host.Begin()
	s.NetworkPort = s.host.Network()
	for i := range s.lanes {
		s.lanes[i] = s.host.Lane(work, work)
	}
	config := s.config()
	if config.KnownFormat != 0 && config.KnownFormat < format.Floor && s.c.now() == 0 && !s.opened {
		s.writeOldLog() // such a build has bootstrapped with the others that start now
	}
	s.c.lives++
	config.RunID = s.c.lives
	ports := s.ports()
	if s.memoryLimit != nil {
		ports.Space = &quota.SpacePorts{Lane: ports.WatermarkLane, MemoryLimit: s.memoryLimit}
	}
	if s.walFree > 0 {
		ports.WALDisk = smallDisk{ports.WALDisk, s.walFree}
	}
	if b := s.c.bucket; b != nil {
		ports.Backup = &backup.Config{Bucket: b, ListLane: b.Lane(s.host, "listings"),
			Place: uint64(s.id) + s.moves<<32, Recipients: s.recipients,
			EndEncryption: s.endsEncryption,
			LogLane:       b.Lane(s.host, "log"), FullBackupLane: b.Lane(s.host, "bases"),
			NewHistory: func() string { return fmt.Sprint("at", int64(s.c.now())) }}
	}
	m, err := Open(config, ports)
	if err != nil {
		s.host.Exit()
		return err
	}
	s.member, s.failed, s.opened = m, nil, true
	s.host.Attach(process{m, s})
	m.EndTurn()
	return nil
}

// writeOldLog gives the member the log of a bootstrap before format 13.
func (s *testMember) writeOldLog() {
	s.c.t.Helper()
	if err := legacytest.WriteLog(s.disk, s.config()); err != nil {
		s.c.t.Fatal(err)
	}
}

// kill ends the member's life; what it has written stays.
func (s *testMember) kill() {
	s.member = nil
	s.host.Exit()
	s.disk = s.disk.Clone()
}

// wipe ends the member's life and empties its disk. It returns the disk that it had.
func (s *testMember) wipe() *world.Disk {
	s.kill()
	old := s.disk
	s.disk, s.opened = world.NewDisk(), false
	return old
}

func (c *cluster) testMember(id port.MemberID) *testMember { return c.members[id-1] }

// addMember makes a place for a member that joins the cluster. It is told of those who were there before it.
func (c *cluster) addMember() *testMember {
	s := c.newMember(port.MemberID(len(c.members) + 1))
	for id := range s.id - 1 {
		s.joins = append(s.joins, c.peer(id+1))
	}
	return s
}

// peer is a member as others are told of it.
func (c *cluster) peer(id port.MemberID) core.Peer {
	return core.Peer{ID: id, Name: fmt.Sprint(id), PeerURLs: []string{fmt.Sprintf("http://%d", id)}}
}

// process is a member as its host runs it.
type process struct {
	*Member
	testMember *testMember
}

// Receive implements world.Process.
func (p process) Receive(from port.MemberID, payload []byte) {
	if !p.testMember.cut && p.env.Err() == nil {
		p.Member.Receive(from, payload)
	}
}

// EndTurn implements world.Process.
func (p process) EndTurn() {
	if err := p.CheckCalls(); err != nil {
		p.testMember.c.t.Fatalf("member %d: %v", p.testMember.id, err)
	}
	p.Member.EndTurn()
}

// turn runs do as one of the member's turns, now.
func (s *testMember) turn(do func()) {
	s.c.rewire()
	do()
	process{s.member, s}.EndTurn()
}

// rewire hands the ports that a test has replaced on to the members' layers.
func (c *cluster) rewire() {
	for _, s := range c.members {
		if s.member != nil {
			s.member.splitPorts()
		}
	}
}

// fixedVerdict stands in for the member's own measurement of memory and disk.
type fixedVerdict struct{ space, memory bool }

func (v fixedVerdict) LowOnSpace() bool  { return v.space }
func (v fixedVerdict) LowOnMemory() bool { return v.memory }
func (v fixedVerdict) KeepsAlarm() bool  { return v.space }

// damagedValues counts the values that the member wants from its peers.
func (s *testMember) damagedValues() int {
	damaged, _ := s.member.valueRepair.Outstanding()
	return damaged
}

// stall has the work that the member's lanes begin from now on take so much longer.
func (s *testMember) stall(d time.Duration) {
	for _, l := range s.lanes {
		l.SetWait(work + d)
	}
}

func (c *cluster) now() time.Duration { return c.world.Now() }

// run lets time pass.
func (c *cluster) run(d time.Duration) {
	c.rewire()
	for until := c.now() + d; c.world.Step(until); {
	}
}

// until lets time pass until something is so, for a minute at most.
func (c *cluster) until(what string, so func() bool) {
	c.t.Helper()
	c.rewire()
	for end := c.now() + time.Minute; !so(); {
		if !c.world.Step(end) {
			c.t.Fatalf("in a minute, this did not come true: %s", what)
		}
	}
}

// elect makes a member the leader, and waits until it has applied an entry of its term.
func (c *cluster) elect(id port.MemberID) *testMember {
	c.t.Helper()
	s, old := c.testMember(id), c.leader()
	if old != s {
		old.turn(func() { old.member.raft.TransferLeader(uint64(id)) })
	}
	c.until(fmt.Sprintf("member %d leads", id), s.leads)
	return s
}

// leads says that the member leads and keeps the deadlines of leases.
func (s *testMember) leads() bool {
	return s.member != nil && s.member.env.Role() == core.Leader && s.member.leaseLeader.Active()
}

// leader waits for a leader that is not cut off, and returns it.
func (c *cluster) leader() (l *testMember) {
	c.t.Helper()
	c.until("there is a leader", func() bool {
		for _, s := range c.members {
			if s.leads() && !s.cut && !s.host.Paused() {
				l = s
			}
		}
		return l != nil
	})
	return l
}

// outcome is what came of something that was asked of a member.
type outcome[T any] struct {
	times int
	value T
	err   error
	at    time.Duration
}

func (o *outcome[T]) is(c *cluster) func(T, error) {
	return func(v T, err error) { o.times, o.value, o.err, o.at = o.times+1, v, err, c.now() }
}

func (o *outcome[T]) come() bool { return o.times > 0 }

// propose begins a proposal.
func (s *testMember) propose(r *pb.InternalRaftRequest) *outcome[core.Applied] {
	o := &outcome[core.Applied]{}
	s.turn(func() { s.member.Propose(core.Priority{}, r, o.is(s.c)) })
	return o
}

// apply makes a proposal and waits until it is applied.
func (s *testMember) apply(r *pb.InternalRaftRequest) core.Applied {
	s.c.t.Helper()
	o := s.propose(r)
	s.c.until("a proposal is applied", o.come)
	if o.err != nil {
		s.c.t.Fatalf("%v: %v", r, o.err)
	}
	return o.value
}

func (s *testMember) renew(id int64) *outcome[int64] {
	o := &outcome[int64]{}
	s.turn(func() { s.member.Renew(id, o.is(s.c)) })
	return o
}

func (s *testMember) timeToLive(id int64) lease.TTL {
	s.c.t.Helper()
	o := &outcome[lease.TTL]{}
	s.turn(func() { s.member.TimeToLive(id, o.is(s.c)) })
	s.c.until("the time of a lease is told", o.come)
	if o.err != nil {
		s.c.t.Fatal(o.err)
	}
	return o.value
}

// has says whether the member's published state holds a lease.
func (s *testMember) has(id int64) bool {
	_, ok := s.lease(id)
	return ok
}

func (s *testMember) lease(id int64) (logentry.Lease, bool) {
	return s.member.views.Published().Lease(id)
}

func grant(id, ttl int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: ttl}}
}

func revoke(id int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
}

func put(key string, lease int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte("v"), Lease: lease}}
}

// Send implements port.Network.
func (s *testMember) Send(to port.MemberID, _ port.Class, payload []byte) {
	c := s.c
	if int(to) > len(c.members) {
		return // it was added, and is not there yet
	}
	if c.lose != nil && c.lose(s.id, to, payload) || s.cut || c.testMember(to).cut || c.testMember(to).member == nil {
		return
	}
	c.deliver(s.id, to, payload)
}

// SendEncoded implements port.Network.
func (s *testMember) SendEncoded(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	s.Send(to, class, s.Encode(size, encode))
}

// deliver has a message arrive.
func (c *cluster) deliver(from, to port.MemberID, payload []byte) {
	c.testMember(from).NetworkPort.Send(to, port.Normal, payload)
}

// SetFormats implements port.Network.
func (s *testMember) SetFormats(f port.Formats) {
	s.formats = f
	s.NetworkPort.SetFormats(f)
}

// SetPeers implements port.Network.
func (s *testMember) SetPeers(peers []port.Peer) {
	s.peers = peers
	s.NetworkPort.SetPeers(peers)
}

// ConnectedFor implements port.Network.
func (s *testMember) ConnectedFor(id port.MemberID) time.Duration {
	if s.NetworkPort.ConnectedFor(id) == 0 || s.cut || s.c.testMember(id).cut {
		return 0
	}
	return time.Hour
}

// Log implements port.Logger.
func (s *testMember) Log(level port.Level, msg string, _ ...any) {
	if s.lines == nil {
		s.lines = make(map[port.Level][]string)
	}
	s.lines[level] = append(s.lines[level], msg)
}

func (*testMember) Muted() bool { return false }

// Damaged implements Observer.
func (s *testMember) Damaged(file string, _ int64, repaired bool) {
	if repaired {
		s.repaired = append(s.repaired, file)
	} else {
		s.damaged = append(s.damaged, file)
	}
}

// Committed implements Observer.
func (s *testMember) Committed(committed core.LogEntry) {
	if s.deaf {
		return
	}
	e := entry{index: committed.Index, term: committed.Term}
	if b, err := logentry.Decode(committed.Data, format.Newest); err == nil {
		e.batch = b
	}
	s.entries = append(s.entries, e)
}

// CatchingUp implements Observer.
func (s *testMember) CatchingUp(_ port.MemberID, snapshot bool) {
	if snapshot {
		s.snapshotsSent++
	}
}

// SnapshotSent implements Observer.
func (s *testMember) SnapshotSent(_ port.MemberID, there bool) {
	if there && s.snapshotArrived != nil {
		s.snapshotArrived()
	}
}

// Failed implements Observer.
func (s *testMember) Failed(err error) { s.failed = err }

// revokes returns the committed entries, as this member saw them, that end a lease.
func (s *testMember) revokes(id int64) (found []entry) {
	for _, e := range s.entries {
		if e.batch != nil && slices.Contains(request.RevokedLeases(e.batch.Requests), id) {
			found = append(found, e)
		}
	}
	return found
}

// isAppend says that a message brings entries of the log.
func isAppend(payload []byte) bool {
	msg := &raftpb.Message{}
	return wire.Kind(payload) == wire.KindRaft && proto.Unmarshal(payload[1:], msg) == nil && len(msg.GetEntries()) > 0
}

// receive hands the member a message, as if a member of its history had sent it.
func (s *testMember) receive(from port.MemberID, payload []byte) {
	if history := s.member.Status().HistoryID; history != 0 {
		payload = wire.Seal(payload, history)
	}
	s.turn(func() { s.member.Receive(from, payload) })
}

// counts waits until the member counts towards the quorum, as the leader sees it.
func (s *testMember) counts() {
	s.c.t.Helper()
	l := s.c.leader()
	s.c.until("it counts", func() bool { return slices.Contains(l.voters(), uint64(s.id)) })
}

// format12 makes all members builds before format 13. They write old data, but by today's code.
func format12(c *core.Config) { c.KnownFormat = format.Shadows }
