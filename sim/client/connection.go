package client

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Connection is a client's route to the members. It delays and loses messages. It carries calls,
// which end with their reply, and streams, which stay open.
type Connection struct {
	Run     *Clients
	ID      int              // the client's number
	Rand    *prng.Source     // its random number generator
	At      *cluster.Replica // the current endpoint
	Who     *identity        // the user that it authenticates as; nil: none
	Part    string           // the sim.Part that added it, if any
	Planned *plan.Event      // the plan's event for the next call, or nil
	// Address is the client's address as members see it. Quits is the permille of its calls that it
	// cancels at a random step, with Setup.Rough.
	Address string
	Quits   int
	// StallsFor is the longest that the client leaves a response unread.
	StallsFor time.Duration
	// MinTimeout is the minimum timeout of a call.
	MinTimeout time.Duration
	// Retries marks a client that identifies as clientv3, which an unhealthy member redirects.
	// WatchRequiresLeader makes its watches require a leader.
	Retries, WatchRequiresLeader bool
}

// SwitchEndpoint picks a random endpoint, possibly the same.
func (c *Connection) SwitchEndpoint() { c.At = c.Run.PickMember(c.Rand) }

// PickMember draws an endpoint from all members, or from the first Setup.Asked.
func (cl *Clients) PickMember(rng *prng.Source) *cluster.Replica {
	n := rng.Intn(len(cl.Replicas))
	if cl.Setup.Asked > 0 {
		n %= cl.Setup.Asked
		for range cl.Replicas { // all known endpoints may stay down
			if !cl.Replicas[n].Absent && !cl.Replicas[n].Closed {
				break
			}
			n = (n + 1) % len(cl.Replicas)
		}
	}
	for range cl.Replicas {
		if s := cl.Replicas[n]; !s.Gone && !(cl.MembersChange() && (s.Removed || s.Learner)) {
			break
		}
		n = (n + 1) % len(cl.Replicas)
	}
	if cl.Healed && cl.Replicas[n].Absent { // clients learn to avoid a member that stays away
		if voters := slices.DeleteFunc(cl.Voters(), isAbsent); len(voters) > 0 {
			return voters[n%len(voters)]
		}
	}
	return cl.Replicas[n]
}

func isAbsent(s *cluster.Replica) bool { return s.Absent }

// Delay draws the latency of a message.
func (c *Connection) Delay() time.Duration {
	fair := &c.Run.Setup.Fair
	return c.Rand.Duration(fair.MinDelay, fair.MaxDelay)
}

// drawLoss draws whether a message is lost. None is once the faults are healed.
func (c *Connection) drawLoss() bool {
	lost := c.Rand.Permille(c.Run.Setup.ClientLoss)
	return lost && !c.Run.Healed
}

// Reply is the outcome of a call. If none of Got, Refused and Lost is set, the client timed out.
type Reply struct {
	Value       any    // the response or error
	Got         bool   // the member replied
	Refused     bool   // no member accepted the call, so it had no effect
	Lost        bool   // the connection broke, or the member abandoned the call
	incarnation uint32 // of the member that replied
	Entry       uint64 // Raft log index at which the call was applied, or 0
	diskStalled bool   // steady state only: a WAL write was pending for an election timeout
}

// Call is one RPC, from the client to a member and back.
type Call struct {
	conn *Connection
	To   *cluster.Replica
	// start runs in a turn of the member. Answer follows, unless the member exits.
	start func(*Call)
	// Over is called once with the outcome, and is nil afterwards.
	Over func(Reply)
	// Leaves, unless nil, is called when the member sends the reply.
	Leaves func(Reply)
	// runIfAbandoned executes the call even if it arrives after the client gave up. Other calls are
	// then dropped, like a reset stream.
	runIfAbandoned bool
	// waitsForClients exempts the call from latency bounds, as it waits for other clients.
	waitsForClients bool
	lock            *locks.Record // nil except for Lock and Campaign
	// ShortTimeout marks a call whose timeout is too short to expect a response.
	ShortTimeout bool
	// Hears, unless nil, is called with each response message as the member sends it.
	Hears func(proto.Message)
	// onCancel, unless nil, is called when the member learns that the client has gone.
	onCancel         func()
	startedAt        int64                // when the timeout began
	startIncarnation uint32               // of the member, at that time
	minHeader        replicas.HeaderFloor // lower bounds for the response header

	// There and Back delay the request and the reply. LostThere and lostBack drop them.
	There, Back         time.Duration
	LostThere, lostBack bool

	// request is set if the call can use HTTP/2, and wire if it does.
	request *rpcRequest
	wire    *http2Call
	timeout time.Duration

	Link         *Link  // nil until the call starts
	Epoch        uint32 // the incarnation in which it started
	appliedIndex uint64 // Raft log index at which it was applied, or 0
	// abandonedAt is when the client gave up on the started call, or 0.
	abandonedAt int64
}

// Ended implements core.Cancellation. The member sees at once that the client gave up, as with a
// deadline.
func (c *Call) Ended() error {
	if c.abandonedAt != 0 {
		return call.ErrClientDeadline
	}
	return nil
}

// TimeLeft returns the time until the client's timeout.
func (c *Call) TimeLeft() time.Duration {
	return max(c.timeout-time.Duration(c.conn.Run.Now()-c.startedAt), 1)
}

// NewCall prepares a call without sending it. The timeout starts now.
func (c *Connection) NewCall(timeout time.Duration, start func(*Call), done func(Reply)) *Call {
	rpc := &Call{conn: c, To: c.At, start: start, Over: done, startedAt: c.Run.Now(), startIncarnation: c.At.Host.Epoch()}
	rpc.minHeader = c.Run.Checks.Headers.Floor(uint64(c.At.Peer.ID), uint64(rpc.startIncarnation))
	rpc.There, rpc.Back = c.Delay(), c.Delay()
	rpc.LostThere, rpc.lostBack = c.drawLoss(), c.drawLoss()
	rpc.timeout = c.Run.FaultFree.extendTimeout(c.Run.Now(), max(timeout, c.MinTimeout))
	c.Run.World.After(rpc.timeout, world.Client, rpc.Cancel)
	return rpc
}

// Dispatch sends the call to its member.
func (c *Call) Dispatch() {
	if !c.conn.Run.transport.trySend(c) {
		c.Deliver(c.Arrive, c.Refuse)
	}
}

// Deliver schedules the request's arrival in a turn of the member, or refuse if the member is down
// then.
func (c *Call) Deliver(onArrival, refuse func()) {
	if !c.LostThere {
		c.To.Host.Visit(c.There, world.Request, onArrival, refuse)
	}
}

// Arrive starts the call at the member. It runs in a turn.
func (c *Call) Arrive() {
	if c.To.Process == nil || c.Over == nil && !c.runIfAbandoned {
		return
	}
	if !IsOpen(c.To) || stateOf(c.To.Process).runtime.draining {
		c.Refuse()
		return
	}
	c.Epoch = c.To.Host.Epoch()
	c.start(c)
}

// Open creates the call's server side. It runs in a turn.
func (c *Call) Open(path string, caller call.Caller) *Link {
	l := c.conn.Link(c.To.Process, path, caller)
	c.Link = l
	l.deadline = c
	l.Quit = c.Cancel
	l.clientPresent = func() bool { return c.Over != nil }
	if rt := l.runtime; c.lock != nil {
		l.lock = &lockWait{record: c.lock, exemptAt: rt.runTime}
		rt.lockWaits = append(rt.lockWaits, l)
	}
	if c.wire != nil && c.wire.renewals == nil {
		l.Sent = c.sendMessage
		c.wire.stream.attach(l)
	}
	return l
}

// sendMessage sends one response message to the client. It runs in a turn.
func (c *Call) sendMessage(m proto.Message) {
	if c.wire != nil && c.wire.renewals == nil {
		c.wire.stream.sendResponse(func() {})
	}
	if c.Hears != nil {
		c.Hears(m)
	}
}

// Answer sends the call's outcome to the client. It runs in a turn.
func (c *Call) Answer(value any) {
	r, m := c.conn.Run, c.To.Process.Member
	if err, failed := value.(error); failed {
		r.checkValueError(c.To, err)
	}
	reply := Reply{Value: value, Got: true, incarnation: c.Epoch, Entry: c.appliedIndex, diskStalled: r.FaultFree.On && m.Status().Stalled}
	switch {
	case c.wire != nil:
		c.wire.respond(reply)
	case !c.lostBack:
		c.sendReply(reply)
	}
}

// cancel notifies the server side that the client has gone. It runs in a turn.
func (c *Call) cancel() {
	if c.Link != nil && !c.Link.finished && c.onCancel != nil {
		c.onCancel()
	}
	c.Link.cancel()
}

// Refuse fails the call with a refused connection.
func (c *Call) Refuse() {
	if c.wire != nil {
		c.wire.respond(Reply{Refused: true})
		return
	}
	c.sendReply(Reply{Refused: true})
}

func (c *Call) sendReply(reply Reply) {
	if c.Leaves != nil {
		c.Leaves(reply)
	}
	c.conn.Run.World.After(c.Back, world.Answer, func() { c.End(reply) })
}

// Cancel cancels the call, as on a timeout.
func (c *Call) Cancel() {
	if c.Epoch != 0 && c.abandonedAt == 0 {
		c.abandonedAt = c.conn.Run.Now()
	}
	if c.Over != nil && c.wire != nil {
		c.wire.handleGiveUp()
	} else if c.Over != nil && c.Link != nil && !c.Link.finished && c.Link.runtime.alive() {
		c.To.Host.Do(0, world.Request, c.cancel)
	}
	c.End(Reply{})
}

// End delivers the outcome to the client, at most once.
func (c *Call) End(reply Reply) {
	if done := c.Over; done != nil {
		c.Over = nil
		c.conn.Run.observeReply(c, reply)
		done(reply)
	}
}

// Stream is a streaming call to one process of a member. Each direction preserves order.
type Stream struct {
	conn           *Connection
	To             *cluster.Replica
	Res            *cluster.Process // the process that serves the stream
	lastRequestAt  time.Duration    // arrival time at the member
	lastResponseAt time.Duration    // arrival time at the client
	inFlight       int              // requests and responses
	wire           *http2Stream     // nil without HTTP/2
	// Open creates the server side when the first request arrives. link is nil until then.
	Open func() *Link
	link *Link
	// closedByServer is set only when the client learns of it.
	closedByClient, closedByServer bool
}

// OpenStream opens a stream to the connection's member, which must be running.
func (c *Connection) OpenStream() *Stream { return &Stream{conn: c, To: c.At, Res: c.At.Process} }

// AsBytes moves the stream to HTTP/2, in runs that use it. path is the gRPC method.
func (s *Stream) AsBytes(path string, cred credential) {
	if transport := s.conn.Run.transport; transport != nil {
		s.wire = transport.openStream(s.conn, s.To, &rpcRequest{path: path, credential: cred})
		s.wire.process = s.Res
	}
}

// processAlive reports whether the stream's process still runs.
func (s *Stream) processAlive() bool { return s.To.Process == s.Res }

// IsLive reports whether the stream's process runs, and the client has not seen the stream end.
func (s *Stream) IsLive() bool {
	return s.processAlive() && !s.closedByServer && (s.wire == nil || !s.wire.clientClosed)
}

// Ask sends a request, which is lost if the process exits first.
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
	s.runInTurn(s.lastRequestAt, func() {
		if s.processAlive() { // the member may have restarted before the request was sent
			s.handleRequest(r)
		}
	})
}

// handleRequest passes a request to the stream's call. It runs in a turn.
func (s *Stream) handleRequest(r proto.Message) {
	if s.closedByClient {
		return
	}
	if s.link == nil {
		s.link = s.Open()
		s.link.clientPresent = func() bool { return !s.closedByClient && s.IsLive() }
		if s.wire != nil {
			s.wire.attach(s.link)
		}
	}
	s.link.deliver(r)
}

// Finish ends the stream from the member's side, and notifies the client.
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
	s.closedByClient = true
	switch {
	case s.wire != nil:
		s.wire.cancel()
	case s.processAlive():
		s.To.Host.Do(0, world.Request, s.link.cancel)
	}
}

// Settled reports whether the stream is open and idle.
func (s *Stream) Settled() bool {
	return s.IsLive() && s.inFlight == 0 && (s.link == nil || s.link.idle())
}

// runInTurn schedules fn in a turn of the member, unless its process exits first.
func (s *Stream) runInTurn(at time.Duration, fn func()) {
	s.inFlight++
	s.To.Host.Do(at-s.conn.Run.World.Now(), world.Request, func() {
		s.inFlight--
		fn()
	})
}

// Answer delivers the call's latest response to the client.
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

// nextArrival returns the time d from now, but not before last, which preserves order.
func (s *Stream) nextArrival(last, d time.Duration) time.Duration {
	return max(last, s.conn.Run.World.Now()+d)
}

// Poll schedules the client's next poll of the stream.
func (s *Stream) Poll(done func()) {
	s.conn.Run.World.After(s.conn.Rand.Duration(10*time.Millisecond, 500*time.Millisecond), world.Client, done)
}

// IsOpen reports whether a member accepts clients. A joining member does once its own state lists
// it.
func IsOpen(s *cluster.Replica) bool {
	if s.Closed {
		return false
	}
	if s.Joins == nil {
		return true
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	_, isMember := v.Member(uint64(s.Peer.ID))
	return isMember
}

// Serves reports whether the member accepts streams. Learners do not.
func Serves(s *cluster.Replica) bool { return IsOpen(s) && !s.Process.Member.Status().Learner }

// ClientsAvoid reports whether clients avoid a removed member, which may keep running with stale
// state if it never learns of its removal. In the fault phase they still call it.
func ClientsAvoid(s *cluster.Replica) bool { return s.Cluster.Healed && s.Removed }
