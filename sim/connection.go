package sim

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// connection is a client's way to the members. What it carries comes late, or not at all. A call and its answer are an errand; a stream is
// what stays open.
type connection struct {
	run    *Run
	id     int // the client's number
	chance *prng.Source
	at     *seat // the member that it leads to
	who    *identity
	part   string     // of the run that has added it; empty: the run itself
	told   *PlanEvent // the line of the plan for the call that comes next; nil: there is none
	// address is where members see it come from. quits is how many of a thousand of its calls it
	// gives up at some step, in a rough run.
	address string
	quits   int
}

// move has the connection lead to another member, or to the same one again.
func (c *connection) move() { c.at = c.run.asked(c.chance) }

// asked draws the member that a client goes to: any of them, or one of the few that clients know of (Setup.Asked).
func (r *Run) asked(chance *prng.Source) *seat {
	n := chance.Intn(len(r.seats))
	if r.setup.Asked > 0 {
		n %= r.setup.Asked
		for r.seats[n].absent { // all that they know of may stay down
			n = (n + 1) % len(r.seats)
		}
	}
	for r.seats[n].gone || r.turnover != nil && (r.seats[n].removed || r.seats[n].learns) {
		n = (n + 1) % len(r.seats) // somebody votes
	}
	return r.seats[n]
}

// delay is how long a message is under way.
func (c *connection) delay() time.Duration {
	fair := &c.run.setup.Fair
	return c.chance.Duration(fair.DelayLeast, fair.DelayMost)
}

// lost says whether a message is lost: now and then, while there is trouble.
func (c *connection) lost() bool {
	lost := c.chance.Permille(c.run.setup.ClientLoss)
	return lost && !c.run.healed
}

// reply is what came of a call. Where it is neither got nor refused nor lost, the client's patience ended before anything came.
type reply struct {
	value   any    // what the member answered
	got     bool   // it did
	refused bool   // there was no member to take the call, so it certainly had no effect
	lost    bool   // the connection was lost, or the member has given the call up
	epoch   uint32 // the life of the member that answered
	entry   uint64 // of the log, that a visit was applied with; 0: none
	stalled bool   // in a calm time: its disk had not finished a write of the log for an election timeout
}

// errand is one call on its way to a member, and the answer on its way back.
type errand struct {
	conn *connection
	to   *seat
	// begin begins the call in a turn of the member. answer follows, unless the member ends.
	begin func(*errand)
	// over is told what came of the call, once. After that it is nil.
	over func(reply)
	// leaves, unless nil, sees the answer as it sets out.
	leaves func(reply)
	// evenLate: the member carries the call out also where it comes when the client has given up. Others are dropped then, as by a door that finds
	// the stream gone.
	evenLate bool
	// forOthers: the call waits for other clients, so it may take any time.
	forOthers bool
	// hasty: its client does not wait for long enough to be owed an answer.
	hasty bool
	// hears, unless nil, is given each message of the answer as it leaves the member.
	hears func(proto.Message)
	// cancelled, unless nil, is called as the member learns that the client has gone.
	cancelled func()
	asked     int64         // when the client's patience began
	life      uint32        // of the member, at that time
	since     replicas.Told // the least that the answer's header may say

	there, back         time.Duration
	lostThere, lostBack bool

	// said is what the client says, for a call that can go as bytes. post is the call as bytes; nil: it goes as it is.
	said     *said
	post     *post
	patience time.Duration

	link  *link  // once the call has begun
	epoch uint32 // the life of the member in which it began
	entry uint64 // of the log, that the call was applied with; 0: none
	// goneAt is when the client's patience ended, after the call had begun; 0: it has not.
	goneAt int64
}

// Ended implements node.Patience. The member knows at once, as it does of a deadline.
func (e *errand) Ended() error {
	if e.goneAt != 0 {
		return call.ErrClientLate
	}
	return nil
}

// errand makes a call ready that has yet to set out. The client's patience begins now.
func (c *connection) errand(patience time.Duration, begin func(*errand), over func(reply)) *errand {
	e := &errand{conn: c, to: c.at, begin: begin, over: over, asked: c.run.now(), life: c.at.host.Epoch()}
	e.since = c.run.checks.headers.Ask(uint64(c.at.peer.ID), uint64(e.life))
	e.there, e.back = c.delay(), c.delay()
	e.lostThere, e.lostBack = c.lost(), c.lost()
	e.patience = c.run.calm.patience(c.run.now(), patience)
	c.run.world.After(e.patience, world.Client, e.giveUp)
	return e
}

// setOut takes the call to its member.
func (e *errand) setOut() {
	if !e.conn.run.posts.take(e) {
		e.travel(e.arrive, e.refuse)
	}
}

// travel has arrive called in a turn of the member, or refuse if there is no member then.
func (e *errand) travel(arrive, refuse func()) {
	if !e.lostThere {
		e.to.host.Visit(e.there, world.Request, arrive, refuse)
	}
}

// arrive has the member carry the call out. It is called in a turn.
func (e *errand) arrive() {
	if e.to.now == nil || e.over == nil && !e.evenLate {
		return
	}
	if !e.to.open() {
		e.refuse()
		return
	}
	e.epoch = e.to.host.Epoch()
	e.begin(e)
}

// open makes the call at its member, in a turn.
func (e *errand) open(path string, who call.Caller) *link {
	l := e.conn.link(e.to.now, path, who)
	e.link, l.patience, l.quit = l, e, e.giveUp
	l.wanted = func() bool { return e.over != nil }
	if e.post != nil && e.post.parts != nil {
		e.post.parts.serve(l)
	}
	return l
}

// part takes one message of the answer to the client, in a turn.
func (e *errand) part(m proto.Message) {
	if e.post != nil && e.post.parts != nil {
		e.post.parts.answer(m, func() {})
	}
	if e.hears != nil {
		e.hears(m)
	}
}

// answer takes what came of the call to the client, in a turn.
func (e *errand) answer(value any) {
	r, m := e.conn.run, e.to.now.member
	if err, failed := value.(error); failed {
		r.isUnread(e.to, err)
	}
	p := reply{value: value, got: true, epoch: e.epoch, entry: e.entry, stalled: r.calm.on && m.Status().Stalled}
	switch {
	case e.post != nil:
		e.post.answer(p)
	case !e.lostBack:
		e.comesBack(p)
	}
}

// cancel tells the call that its client has gone, in a turn.
func (e *errand) cancel() {
	if e.link != nil && !e.link.over && e.cancelled != nil {
		e.cancelled()
	}
	e.link.leave()
}

// refuse tells the client that there is no member.
func (e *errand) refuse() {
	if e.post != nil {
		e.post.answer(reply{refused: true})
		return
	}
	e.comesBack(reply{refused: true})
}

func (e *errand) comesBack(p reply) {
	if e.leaves != nil {
		e.leaves(p)
	}
	e.conn.run.world.After(e.back, world.Answer, func() { e.end(p) })
}

// giveUp ends the client's patience.
func (e *errand) giveUp() {
	if e.epoch != 0 && e.goneAt == 0 {
		e.goneAt = e.conn.run.now()
	}
	if e.over != nil && e.post != nil {
		e.post.giveUp()
	} else if e.over != nil && e.link != nil && !e.link.over && e.link.of.lives() {
		e.to.host.Do(0, world.Request, e.cancel)
	}
	e.end(reply{})
}

func (e *errand) end(p reply) {
	if over := e.over; over != nil {
		e.over = nil
		e.conn.run.came(e, p)
		over(p)
	}
}

// stream is a connection that stays open, to a member in one life of it. What goes one way keeps its order.
type stream struct {
	conn     *connection
	to       *seat
	res      *resident
	asked    time.Duration // when the last request arrives at the member
	answered time.Duration // when the last answer arrives at the client
	inFlight int           // requests and answers on their way
	bytes    *byteStream   // the stream as bytes; nil: it goes as it is
	// open makes the call at the member, as the first request comes there. link is nil until then.
	open func() *link
	link *link
	// left: the client has hung up. cut: it knows that the member has ended the stream.
	left, cut bool
}

// openStream opens a stream to the connection's member, which must be there.
func (c *connection) openStream() *stream { return &stream{conn: c, to: c.at, res: c.at.now} }

// asBytes has the stream go as bytes, in runs where calls do, to a method of the API.
func (s *stream) asBytes(path string, shown proof) {
	if posts := s.conn.run.posts; posts != nil {
		s.bytes = posts.open(s.conn, s.to, &said{path: path, shown: shown})
		s.bytes.res = s.res
	}
}

// lives says whether the member does.
func (s *stream) lives() bool { return s.to.now == s.res }

// stands says whether it does, and the client has not lost the stream.
func (s *stream) stands() bool { return s.lives() && !s.cut && (s.bytes == nil || !s.bytes.gone) }

// ask takes a request to the member, if that still lives then.
func (s *stream) ask(r proto.Message) {
	if s.bytes != nil {
		s.inFlight++
		s.bytes.say(r, func() {
			s.inFlight--
			s.arrive(r)
		})
		return
	}
	s.asked = s.after(s.asked, s.conn.delay())
	s.turn(s.asked, func() { s.arrive(r) })
}

// arrive hands a request to the stream's call, in a turn.
func (s *stream) arrive(r proto.Message) {
	if s.left {
		return
	}
	if s.link == nil {
		s.link = s.open()
		s.link.wanted = func() bool { return !s.left && s.stands() }
		if s.bytes != nil {
			s.bytes.serve(s.link)
		}
	}
	s.link.take(r)
}

// finish has the member end the stream, and tells the client.
func (s *stream) finish(err error, arrive func()) {
	if s.bytes != nil {
		s.bytes.finish(err, arrive)
		return
	}
	s.answer(nil, func() {
		s.cut = true
		arrive()
	})
}

// hangUp ends the stream from the client's side. The member learns of it in a turn.
func (s *stream) hangUp() {
	switch s.left = true; {
	case s.bytes != nil:
		s.bytes.hangUp()
	case s.lives():
		s.to.host.Do(0, world.Request, s.link.leave)
	}
}

// settled says whether the stream stands, and nothing is on its way.
func (s *stream) settled() bool {
	return s.stands() && s.inFlight == 0 && (s.link == nil || s.link.idle())
}

// turn has fn called in a turn of the member at a time, if it still lives then.
func (s *stream) turn(at time.Duration, fn func()) {
	s.inFlight++
	s.to.host.Do(at-s.conn.run.world.Now(), world.Request, func() {
		s.inFlight--
		fn()
	})
}

// answer takes an answer to the client.
func (s *stream) answer(r proto.Message, arrive func()) {
	if s.bytes != nil {
		s.inFlight++
		s.bytes.answer(r, func() {
			s.inFlight--
			arrive()
		})
		return
	}
	s.answered = s.after(s.answered, s.conn.delay())
	s.inFlight++
	s.conn.run.world.After(s.answered-s.conn.run.world.Now(), world.Answer, func() {
		s.inFlight--
		arrive()
	})
}

// after returns the time d from now, but not before an earlier one: what goes one way keeps its order.
func (s *stream) after(last, d time.Duration) time.Duration {
	return max(last, s.conn.run.world.Now()+d)
}

// look looks after the stream some time later.
func (s *stream) look(then func()) {
	s.conn.run.world.After(s.conn.chance.Duration(10*time.Millisecond, 500*time.Millisecond), world.Client, then)
}
