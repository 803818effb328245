package sim

import (
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/world"
)

// onlooker observes the election, at one member after the other.
type onlooker struct {
	connection
	stream *stream // nil in between
	record *locks.ObserveRecord
	call   *access.Call
	opened time.Duration
}

func (o *onlooker) openSoon() {
	o.run.world.After(o.chance.Duration(0, 500*time.Millisecond), world.Client, func() {
		if o.chance.Permille(500) || o.at.absent {
			o.move()
		}
		if o.at.absent { // all members that clients know of may be (Setup.Asked): another one will do
			o.at = o.run.seats[o.chance.Intn(len(o.run.seats))]
		}
		if o.at.now == nil || o.at.host.Paused() || !o.at.serves() {
			o.openSoon()
			return
		}
		o.open()
	})
}

func (o *onlooker) open() {
	r, s := o.run, o.openStream()
	rec := &locks.ObserveRecord{Client: o.id, Name: electionName, Call: r.stamp(), Live: true}
	r.observed = append(r.observed, rec)
	o.stream, o.record, o.opened = s, rec, r.world.Now()
	r.story.sayOf(ofClients, "observer %d asks %s", o.id, s.to.name)
	q := &v3electionpb.LeaderRequest{Name: rec.Name}
	if r.posts != nil {
		s.asBytes(serve.Observe.Path, o.who.show())
	}
	s.open = func() *link {
		in := o.enter(s.res, q)
		if in.call != nil {
			o.call, in.call.Stands = in.call, true
		}
		l := o.link(s.res, serve.Observe.Path, in.who)
		l.quit = func() { o.ends(s, nil) }
		l.sent = func(m proto.Message) {
			resp := proto.CloneOf(m.(*v3electionpb.LeaderResponse))
			s.answer(resp, func() {
				if o.stream == s {
					o.told(resp)
				}
			})
		}
		l.finished = func(err error) {
			in.over(err)
			s.finish(err, func() { o.ends(s, err) })
		}
		return l
	}
	s.ask(q)
	o.checkSoon(s)
}

// ends gives a stream up, unless that was done.
func (o *onlooker) ends(s *stream, err error) {
	if o.stream == s {
		o.who.heard(err)
		o.broken()
	}
}

func (o *onlooker) told(resp *v3electionpb.LeaderResponse) {
	r, kv := o.run, resp.GetKv()
	r.world.Note(world.Judged, uint64(o.stream.to.peer.ID), uint64(o.id), answer{response: resp}.hash())
	o.record.Told = append(o.record.Told, locks.LeaderTold{Stamp: r.stamp(), KV: kv})
	r.counts.Told++
	r.story.sayOf(ofClients, "observer %d is told by %s: %v", o.id, o.stream.to.name, told{kv})
}

// checkSoon notices that the member is gone, or goes away by itself now and then.
func (o *onlooker) checkSoon(s *stream) {
	s.look(func() {
		switch {
		case o.stream != s:
		case !s.stands(), s.to.deserted(), !o.run.healed && o.chance.Permille(10):
			o.broken()
		default:
			o.checkSoon(s)
		}
	})
}

// broken ends the stream, and begins another.
func (o *onlooker) broken() {
	o.stream.hangUp()
	o.record.Live, o.stream = false, nil
	if o.call != nil {
		o.call.Stands, o.call = false, nil
	}
	o.openSoon()
}

// onlookerSettles is what it takes at most, without trouble, until an observer is told who leads. (Where nobody does, it is told nothing.)
const onlookerSettles = 3 * time.Second

func (o *onlooker) settled() bool {
	return o.stream != nil && o.stream.settled() && o.run.world.Now() >= o.opened+onlookerSettles
}
