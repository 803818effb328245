package sim

import (
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/world"
)

// onlooker observes the election, at one member after the other.
type onlooker struct {
	connection
	stream *stream // nil in between
	record *locks.ObserveRecord
	cancel func() // once the member has the call; it is called in a turn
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
	o.stream, o.record, o.cancel, o.opened = s, rec, nil, r.world.Now()
	r.story.sayOf(ofClients, "observer %d asks %s", o.id, s.to.name)
	answer := func(resp proto.Message, arrive func()) {
		if o.stream != s {
			return
		}
		s.answer(resp, func() {
			if o.stream == s {
				arrive()
			}
		})
	}
	q := &v3electionpb.LeaderRequest{Name: rec.Name}
	var cancel func()
	if r.posts != nil {
		s.asBytes(v3electionpb.Election_Observe_FullMethodName, o.who.show(), nil, func() { cancel() })
	}
	s.begin(q, func() {
		in := o.enter(s.res.member, q)
		if in.call != nil && o.stream == s {
			o.call, in.call.Stands = in.call, true
		}
		over := false
		ended := func(err error) {
			if over {
				return
			}
			over = true
			if in.over(err); o.stream != s {
				return
			}
			s.finish(err, func() {
				if o.stream == s {
					o.who.heard(err)
					o.broken()
				}
			})
		}
		cancel = call.Observe(in.gate, s.res.member, in.who, q, func(l *call.Leading) {
			resp, err := l.Response(s.res.member)
			if err != nil {
				ended(err) // the client hangs up then, which ends the call
			}
			if resp == nil || over {
				return
			}
			kv := proto.CloneOf(resp.GetKv())
			answer(resp, func() { o.told(resp, kv) })
		}, ended)
		o.cancel = cancel
	})
	o.checkSoon(s)
}

func (o *onlooker) told(resp *v3electionpb.LeaderResponse, kv *mvccpb.KeyValue) {
	r := o.run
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
	o.stream.hangUp(o.cancel)
	o.record.Live, o.stream = false, nil
	if o.call != nil {
		o.call.Stands, o.call = false, nil
	}
	o.openSoon()
}

// onlookerSettles is what it takes at most, without trouble, until an observer is told who leads. (Where nobody does, it is told nothing.)
const onlookerSettles = 3 * time.Second

func (o *onlooker) settled() bool {
	return o.stream != nil && o.stream.stands() && o.stream.inFlight == 0 && o.run.world.Now() >= o.opened+onlookerSettles
}
