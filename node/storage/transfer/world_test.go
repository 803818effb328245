package transfer

import (
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	tick       = 100 * time.Millisecond
	chunkBytes = 512
	leaderID   = port.MemberID(1)
	followerID = port.MemberID(2)
)

// pair is a sender and a receiver in a simulated world.
type pair struct {
	t     *testing.T
	world *world.World
	// seen is told of each message that is sent.
	seen func(from port.MemberID, payload []byte)
	// warnings are what was logged as such.
	warnings []string

	leader   *leader
	follower *follower
}

// end is what the two have in common: a host with a lane, which knows the other one.
type end struct {
	*pair
	host *world.Host
	lane *world.Lane
}

type leader struct {
	end
	*Sender
	ends []bool // what Sent was told
	// compress is what the leader says of the follower.
	compress bool
	stored   bool // Snapshot.Stored
	onDisk   bool // the state is read as smallForms
}

type follower struct {
	end
	*Receiver
	machine *statemachine.Machine
	verdict Verdict
	busy    bool
	arrived []*Arrived
	failed  error
	full    bool // the disk has no room
}

func newPair(t *testing.T, seed uint64) *pair {
	w := &pair{t: t, world: world.New(seed, nil)}
	w.world.Punctual()
	w.leader = &leader{end: w.newEnd(leaderID, 0)}
	w.leader.Sender = NewSender(w.leader,
		SenderOptions{ChunkBytes: chunkBytes, TickInterval: tick, Logger: w, Lane: w.leader.lane})
	w.follower = &follower{end: w.newEnd(followerID, time.Millisecond)}
	w.newFollower()
	w.world.Net().SetConditions(world.LinkConditions{MinDelay: time.Millisecond, MaxDelay: time.Millisecond})
	w.world.After(tick, world.Timer, w.tick)
	return w
}

func (w *pair) newEnd(id port.MemberID, work time.Duration) end {
	h := w.world.AddHost(id, 0)
	h.Begin()
	h.Network().SetPeers([]port.Peer{{ID: leaderID}, {ID: followerID}})
	e := end{pair: w, host: h, lane: h.Lane(work, work)}
	h.Attach(e)
	return e
}

// newFollower gives the follower a new life.
func (w *pair) newFollower() {
	f := w.follower
	f.machine = statemachine.New()
	f.machine.Publish()
	f.Receiver = NewReceiver(f,
		ReceiverOptions{Member: followerID, TickInterval: tick, Lane: f.lane, Logger: w})
}

func (w *pair) tick() {
	w.world.After(tick, world.Timer, w.tick)
	w.leader.Sender.Tick()
	w.follower.Receiver.Tick()
	w.follower.EndTurn()
}

// run lets time pass.
func (w *pair) run(d time.Duration) {
	for until := w.world.Now() + d; w.world.Step(until); {
	}
}

// SendEncoded implements Leader.
func (e end) SendEncoded(to port.MemberID, class port.Class, size int, encode func([]byte) []byte) {
	e.Send(to, class, e.host.Network().Encode(size, encode))
}

// Send implements Follower.
func (e end) Send(to port.MemberID, class port.Class, payload []byte) {
	if e.seen != nil {
		e.seen(e.host.ID(), payload)
	}
	e.host.Network().Send(to, class, payload)
}

// Receive implements world.Process.
func (e end) Receive(from port.MemberID, payload []byte) {
	handle := e.follower.HandleChunk
	if from == followerID {
		handle = e.leader.HandleAck
	}
	if err := handle(from, payload); err != nil {
		e.t.Errorf("message from %d: %v", from, err)
	}
}

func (end) PeerConnected(port.MemberID, port.Formats) {}
func (end) ReportedRemoved(port.MemberID)             {}
func (end) Gone(port.MemberID)                        {}

// EndTurn implements world.Process.
func (e end) EndTurn() { e.follower.Resume() }

// intake makes a follower's state, in memory.
type intake struct {
	follower *follower
	offer    *Offer
	restorer *statemachine.Restorer
	bytes    int64
}

// Begin implements Follower.
func (f *follower) Begin(o *Offer) Intake {
	return &intake{follower: f, offer: o, restorer: statemachine.NewRestorer(format.Newest, store.External{})}
}

func (in *intake) Write(p []byte) (int, error) {
	if in.follower.full {
		return 0, port.ErrNoSpace
	}
	in.bytes += int64(len(p))
	return in.restorer.Write(p)
}

func (in *intake) Finish() (*Arrived, error) {
	m, err := in.restorer.Finish()
	return &Arrived{Mark: in.offer.Mark, Machine: m, Bytes: in.bytes}, err
}

// Log implements port.Logger. What is no warning is of no interest.
func (w *pair) Log(level port.Level, msg string, kv ...any) {
	if level >= port.Warn {
		w.warnings = append(w.warnings, fmt.Sprint(append([]any{msg}, kv...)...))
	}
}

func (*pair) Muted() bool { return false }

// Now implements Leader and Follower.
func (w *pair) Now() port.Instant { return port.Instant(time.Hour + w.world.Now()) }

// Sent implements Leader.
func (l *leader) Sent(_ port.MemberID, there bool) { l.ends = append(l.ends, there) }

// Judge implements Follower.
func (f *follower) Judge(o *Offer) (Verdict, error) {
	if applied, _ := f.machine.Applied(); o.Mark.Index <= applied {
		return Obsolete, nil
	}
	return f.verdict, nil
}

// NoSpace implements Follower.
func (f *follower) NoSpace(Intake) {}

// Busy implements Follower.
func (f *follower) Busy() bool { return f.busy }

// Arrived implements Follower.
func (f *follower) Arrived(_ *Offer, a *Arrived, settled func(bool)) {
	f.arrived = append(f.arrived, a)
	f.machine = a.Machine
	f.machine.Publish()
	settled(true)
}

// Failed implements Follower.
func (f *follower) Failed() bool { return f.failed != nil }

// Fail implements Follower.
func (f *follower) Fail(err error) { f.failed = err }

// state is a machine with so many keys, and an index. Half of each value can be compressed.
func state(t *testing.T, index uint64, keys int) *statemachine.Machine {
	t.Helper()
	m := statemachine.New()
	for i := uint64(1); i < index; i++ {
		m.ApplyNothing(i, 1)
	}
	b := &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}}
	noise := rand.New(rand.NewPCG(index, 3))
	for i := range keys {
		value := make([]byte, 100)
		for j := range 50 {
			value[j] = byte(noise.Uint32())
		}
		b.Requests = append(b.Requests, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "key %d", i), Value: value}})
	}
	m.Apply(index, 1, b, false)
	m.Publish()
	return m
}

// sent is a state on its way, which knows whether it was closed.
type sent struct {
	io.ReadCloser
	t      *testing.T
	closed int
	err    error // unless nil, what the next read fails with
}

func (s *sent) Read(p []byte) (int, error) {
	if s.closed > 0 {
		s.t.Error("the state is read after it was closed")
	}
	if s.err != nil {
		return 0, s.err
	}
	return s.ReadCloser.Read(p)
}

func (*sent) DiskReads() int { return 0 }
func (*sent) Permille() int  { return 0 }

func (s *sent) Close() error {
	s.closed++
	return s.ReadCloser.Close()
}

// start begins to send a machine's state, in the raft term given.
func (l *leader) start(m *statemachine.Machine, term uint64) *sent {
	l.t.Helper()
	index, of := m.Applied()
	msg := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(leaderID)), To: new(uint64(followerID)), Term: new(term),
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(index), Term: new(of), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}}}}}
	encoded, err := proto.Marshal(msg)
	if err != nil {
		l.t.Fatal(err)
	}
	s := &sent{ReadCloser: m.Published().Snapshot(), t: l.t}
	snapshot := Snapshot{
		Index: index, Message: encoded, State: s, Compress: l.compress, Stored: l.stored,
	}
	if l.onDisk {
		snapshot.State = &smallForms{ReadCloser: s}
	}
	l.Start(followerID, 1, snapshot)
	return s
}
