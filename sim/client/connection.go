package client

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// Connection is a client's way to the members. What it carries comes late, or not at all. A Call ends with its answer; a stream is
// what stays open.
type Connection struct {
	Run    *Clients
	ID     int // the client's number
	Chance *prng.Source
	At     *cluster.Seat // the member that it leads to
	Who    *identity
	Part   string      // of the run that has added it; empty: the run itself
	Told   *plan.Event // the line of the plan for the call that comes next; nil: there is none
	// Address is where members see it come from. quits is how many of a thousand of its calls it
	// gives up at some step, in a rough run.
	Address string
	Quits   int
	// StallsFor is for how long at most the client leaves each response unread.
	StallsFor time.Duration
	// MinPatience is the least time for which the client waits for a response.
	MinPatience time.Duration
	// Retries marks a client that identifies as clientv3, which an unhealthy member redirects.
	// WatchRequiresLeader makes its watches require a leader.
	Retries, WatchRequiresLeader bool
}

// Move has the connection lead to another member, or to the same one again.
func (c *Connection) Move() { c.At = c.Run.PickMember(c.Chance) }

// PickMember draws the member that a client goes to: any of them, or one of the few that clients know of (Setup.Asked).
func (r *Clients) PickMember(rng *prng.Source) *cluster.Seat {
	n := rng.Intn(len(r.Seats))
	if r.Setup.Asked > 0 {
		n %= r.Setup.Asked
		for range r.Seats { // all that they know of may stay down
			if !r.Seats[n].Absent && !r.Seats[n].Closed {
				break
			}
			n = (n + 1) % len(r.Seats)
		}
	}
	for range r.Seats {
		if s := r.Seats[n]; !s.Gone && !(r.MembersChange() && (s.Removed || s.Learner)) {
			break
		}
		n = (n + 1) % len(r.Seats)
	}
	if r.Healed && r.Seats[n].Absent { // clients learn to avoid a member that stays away
		if voters := slices.DeleteFunc(r.Voters(), isAbsent); len(voters) > 0 {
			return voters[n%len(voters)]
		}
	}
	return r.Seats[n]
}

func isAbsent(s *cluster.Seat) bool { return s.Absent }

// Delay is how long a message is under way.
func (c *Connection) Delay() time.Duration {
	fair := &c.Run.Setup.Fair
	return c.Chance.Duration(fair.DelayLeast, fair.DelayMost)
}

// drawLoss says whether a message is lost: now and then, while there is trouble.
func (c *Connection) drawLoss() bool {
	lost := c.Chance.Permille(c.Run.Setup.ClientLoss)
	return lost && !c.Run.Healed
}

// Reply is what came of a call. Where it is neither got nor refused nor lost, the client's patience ended before anything came.
type Reply struct {
	Value       any    // what the member answered
	Got         bool   // it did
	Refused     bool   // there was no member to take the call, so it certainly had no effect
	Lost        bool   // the connection was lost, or the member has given the call up
	incarnation uint32 // the life of the member that answered
	Entry       uint64 // of the log, that a visit was applied with; 0: none
	diskStalled bool   // in a calm time: its disk had not finished a write of the log for an election timeout
}

// Call is one call on its way to a member, and the answer on its way back.
type Call struct {
	conn *Connection
	To   *cluster.Seat
	// start begins the call in a turn of the member. answer follows, unless the member ends.
	start func(*Call)
	// Over is told what came of the call, once. After that it is nil.
	Over func(Reply)
	// Leaves, unless nil, sees the answer as it sets out.
	Leaves func(Reply)
	// runIfAbandoned: the member carries the call out also where it comes when the client has given up. Others are dropped then, as by a door that finds
	// the stream gone.
	runIfAbandoned bool
	// waitsForClients: the call waits for other clients, so it may take any time.
	waitsForClients bool
	// Hasty: its client does not wait for long enough to be owed an answer.
	Hasty bool
	// Hears, unless nil, is given each message of the answer as it leaves the member.
	Hears func(proto.Message)
	// cancelled, unless nil, is called as the member learns that the client has gone.
	onCancel         func()
	startedAt        int64         // when the client's patience began
	startIncarnation uint32        // of the member, at that time
	minHeader        replicas.Told // the least that the answer's header may say

	There, Back         time.Duration
	LostThere, lostBack bool

	// request is what the client says, for a call that can go as bytes. bytes is the call as bytes; nil: it goes as it is.
	request *rpcRequest
	wire    *http2Call
	timeout time.Duration

	Link         *Link  // once the call has begun
	Epoch        uint32 // the life of the member in which it began
	appliedIndex uint64 // of the log, that the call was applied with; 0: none
	// abandonedAt is when the client's patience ended, after the call had begun; 0: it has not.
	abandonedAt int64
}

// Ended implements node.Patience. The member knows at once, as it does of a deadline.
// End tells the client what came of the call, unless it was told before.
func (e *Call) Ended() error {
	if e.abandonedAt != 0 {
		return call.ErrClientLate
	}
	return nil
}

// TimeLeft implements call.Timed.
func (e *Call) TimeLeft() time.Duration {
	return max(e.timeout-time.Duration(e.conn.Run.Now()-e.startedAt), 1)
}

// NewCall makes a call ready that has yet to set out. The client's patience begins now.
func (c *Connection) NewCall(timeout time.Duration, begin func(*Call), done func(Reply)) *Call {
	e := &Call{conn: c, To: c.At, start: begin, Over: done, startedAt: c.Run.Now(), startIncarnation: c.At.Host.Epoch()}
	e.minHeader = c.Run.Checks.Headers.Ask(uint64(c.At.Peer.ID), uint64(e.startIncarnation))
	e.There, e.Back = c.Delay(), c.Delay()
	e.LostThere, e.lostBack = c.drawLoss(), c.drawLoss()
	e.timeout = c.Run.Calm.extendTimeout(c.Run.Now(), max(timeout, c.MinPatience))
	c.Run.World.After(e.timeout, world.Client, e.GiveUp)
	return e
}

// SetOut takes the call to its member.
func (e *Call) SetOut() {
	if !e.conn.Run.transport.trySend(e) {
		e.Travel(e.Arrive, e.Refuse)
	}
}

// Travel has arrive called in a turn of the member, or refuse if there is no member then.
func (e *Call) Travel(onArrival, refuse func()) {
	if !e.LostThere {
		e.To.Host.Visit(e.There, world.Request, onArrival, refuse)
	}
}

// Arrive has the member carry the call out. It is called in a turn.
func (e *Call) Arrive() {
	if e.To.Process == nil || e.Over == nil && !e.runIfAbandoned {
		return
	}
	if !IsOpen(e.To) {
		e.Refuse()
		return
	}
	e.Epoch = e.To.Host.Epoch()
	e.start(e)
}

// Open makes the call at its member, in a turn.
func (e *Call) Open(path string, caller call.Caller) *Link {
	l := e.conn.Link(e.To.Process, path, caller)
	e.Link, l.deadline, l.Quit = l, e, e.GiveUp
	l.clientPresent = func() bool { return e.Over != nil }
	if e.wire != nil && e.wire.renewals == nil {
		l.Sent = e.sendMessage
		e.wire.stream.attach(l)
	}
	return l
}

// sendMessage takes one message of the answer to the client, in a turn.
func (e *Call) sendMessage(m proto.Message) {
	if e.wire != nil && e.wire.renewals == nil {
		e.wire.stream.sendResponse(func() {})
	}
	if e.Hears != nil {
		e.Hears(m)
	}
}

// Answer takes what came of the call to the client, in a turn.
func (e *Call) Answer(value any) {
	r, m := e.conn.Run, e.To.Process.Member
	if err, failed := value.(error); failed {
		r.checkValueError(e.To, err)
	}
	reply := Reply{Value: value, Got: true, incarnation: e.Epoch, Entry: e.appliedIndex, diskStalled: r.Calm.On && m.Status().Stalled}
	switch {
	case e.wire != nil:
		e.wire.respond(reply)
	case !e.lostBack:
		e.sendReply(reply)
	}
}

// cancel tells the call that its client has gone, in a turn.
func (e *Call) cancel() {
	if e.Link != nil && !e.Link.finished && e.onCancel != nil {
		e.onCancel()
	}
	e.Link.cancel()
}

// Refuse tells the client that there is no member.
func (e *Call) Refuse() {
	if e.wire != nil {
		e.wire.respond(Reply{Refused: true})
		return
	}
	e.sendReply(Reply{Refused: true})
}

func (e *Call) sendReply(reply Reply) {
	if e.Leaves != nil {
		e.Leaves(reply)
	}
	e.conn.Run.World.After(e.Back, world.Answer, func() { e.End(reply) })
}

// GiveUp ends the client's patience.
func (e *Call) GiveUp() {
	if e.Epoch != 0 && e.abandonedAt == 0 {
		e.abandonedAt = e.conn.Run.Now()
	}
	if e.Over != nil && e.wire != nil {
		e.wire.handleGiveUp()
	} else if e.Over != nil && e.Link != nil && !e.Link.finished && e.Link.runtime.alive() {
		e.To.Host.Do(0, world.Request, e.cancel)
	}
	e.End(Reply{})
}

// End tells the client what came of the call, unless it was told before.
func (e *Call) End(reply Reply) {
	if done := e.Over; done != nil {
		e.Over = nil
		e.conn.Run.observeReply(e, reply)
		done(reply)
	}
}

// Stream is a connection that stays open, to a member in one life of it. What goes one way keeps its order.
type Stream struct {
	conn           *Connection
	To             *cluster.Seat
	Res            *cluster.Process
	lastRequestAt  time.Duration // when the last request arrives at the member
	lastResponseAt time.Duration // when the last answer arrives at the client
	inFlight       int           // requests and answers on their way
	wire           *http2Stream  // the stream as bytes; nil: it goes as it is
	// Open makes the call at the member, as the first request comes there. link is nil until then.
	Open func() *Link
	link *Link
	// closedByClient: the client has hung up. cut: it knows that the member has ended the stream.
	closedByClient, closedByServer bool
}

// OpenStream opens a stream to the connection's member, which must be there.
func (c *Connection) OpenStream() *Stream { return &Stream{conn: c, To: c.At, Res: c.At.Process} }

// AsBytes has the stream go as bytes, in runs where calls do, to a method of the API.
func (s *Stream) AsBytes(path string, cred credential) {
	if transport := s.conn.Run.transport; transport != nil {
		s.wire = transport.openStream(s.conn, s.To, &rpcRequest{path: path, credential: cred})
		s.wire.process = s.Res
	}
}

// processAlive says whether the member does.
func (s *Stream) processAlive() bool { return s.To.Process == s.Res }

// Stands says whether it does, and the client has not lost the stream.
func (s *Stream) Stands() bool {
	return s.processAlive() && !s.closedByServer && (s.wire == nil || !s.wire.clientClosed)
}

// Ask takes a request to the member, if that still lives then.
func (s *Stream) Ask(r proto.Message) {
	if s.wire != nil {
		s.inFlight++
		s.wire.sendRequest(encode(r), func() {
			s.inFlight--
			s.handleRequest(r)
		})
		return
	}
	s.lastRequestAt = s.nextArrival(s.lastRequestAt, s.conn.Delay())
	s.runInTurn(s.lastRequestAt, func() { s.handleRequest(r) })
}

// handleRequest hands a request to the stream's call, in a turn.
func (s *Stream) handleRequest(r proto.Message) {
	if s.closedByClient {
		return
	}
	if s.link == nil {
		s.link = s.Open()
		s.link.clientPresent = func() bool { return !s.closedByClient && s.Stands() }
		if s.wire != nil {
			s.wire.attach(s.link)
		}
	}
	s.link.deliver(r)
}

// Finish has the member end the stream, and tells the client.
func (s *Stream) Finish(err error, onArrival func()) {
	if s.wire != nil {
		s.wire.finish(err, onArrival)
		return
	}
	s.Answer(nil, func() {
		s.closedByServer = true
		onArrival()
	})
}

// HangUp ends the stream from the client's side. The member learns of it in a turn.
func (s *Stream) HangUp() {
	switch s.closedByClient = true; {
	case s.wire != nil:
		s.wire.cancel()
	case s.processAlive():
		s.To.Host.Do(0, world.Request, s.link.cancel)
	}
}

// Settled says whether the stream stands, and nothing is on its way.
func (s *Stream) Settled() bool {
	return s.Stands() && s.inFlight == 0 && (s.link == nil || s.link.idle())
}

// runInTurn has fn called in a turn of the member at a time, if it still lives then.
func (s *Stream) runInTurn(at time.Duration, fn func()) {
	s.inFlight++
	s.To.Host.Do(at-s.conn.Run.World.Now(), world.Request, func() {
		s.inFlight--
		fn()
	})
}

// Answer takes the response that the call has just sent to the client.
func (s *Stream) Answer(_ proto.Message, onArrival func()) {
	if s.wire != nil {
		s.inFlight++
		s.wire.sendResponse(func() {
			s.inFlight--
			onArrival()
		})
		return
	}
	s.lastResponseAt = s.nextArrival(s.lastResponseAt, s.conn.Delay())
	s.inFlight++
	s.conn.Run.World.After(s.lastResponseAt-s.conn.Run.World.Now(), world.Answer, func() {
		s.inFlight--
		onArrival()
	})
}

// nextArrival returns the time d from now, but not before an earlier one: what goes one way keeps its order.
func (s *Stream) nextArrival(last, d time.Duration) time.Duration {
	return max(last, s.conn.Run.World.Now()+d)
}

// Look looks after the stream some time later.
func (s *Stream) Look(done func()) {
	s.conn.Run.World.After(s.conn.Chance.Duration(10*time.Millisecond, 500*time.Millisecond), world.Client, done)
}

// IsOpen says whether clients are let in: to a new member they are once its own state says that it is one. Else its door is closed.
func IsOpen(s *cluster.Seat) bool {
	if s.Closed {
		return false
	}
	if s.Joins == nil {
		return true
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	_, member := v.Member(uint64(s.Peer.ID))
	return member
}

// Serves says whether the member takes streams: learners do not.
func Serves(s *cluster.Seat) bool { return IsOpen(s) && !s.Process.Member.Status().Learner }

// Deserted says whether clients stay away from the member, since it was removed. One that can't find out goes on, and never hears anything new. While there is trouble, clients go there, too.
func Deserted(s *cluster.Seat) bool { return s.Cluster.Healed && s.Removed }
