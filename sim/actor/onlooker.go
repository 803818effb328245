package actor

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
)

// onlooker observes the election, at one member after the other.
type onlooker struct {
	client.Connection
	stream *client.Stream // nil in between
	record *locks.ObserveRecord
	call   *access.Call
	opened time.Duration
}

func (o *onlooker) openSoon() {
	o.Run.World.After(o.Chance.Duration(0, 500*time.Millisecond), world.Client, func() {
		if o.Chance.Permille(500) || o.At.Absent {
			o.Move()
		}
		if o.At.Absent { // all members that clients know of may be (Setup.Asked): another one will do
			o.At = o.Run.Seats[o.Chance.Intn(len(o.Run.Seats))]
		}
		if o.At.Process == nil || o.At.Host.Paused() || !client.Serves(o.At) {
			o.openSoon()
			return
		}
		o.open()
	})
}

func (o *onlooker) open() {
	r, s := o.Run, o.OpenStream()
	rec := &locks.ObserveRecord{Client: o.ID, Name: client.ElectionName, Call: r.Stamp(), Live: true}
	r.Observed = append(r.Observed, rec)
	o.stream, o.record, o.opened = s, rec, r.World.Now()
	r.Story.SayOf(story.OfClients, "observer %d asks %s", o.ID, s.To.Name)
	q := &v3electionpb.LeaderRequest{Name: rec.Name}
	if r.Setup.Posts.Lines > 0 {
		s.AsBytes(serve.Observe.Path, o.Who.Show())
	}
	s.Open = func() *client.Link {
		in := o.Enter(s.Res, q)
		if in.Call != nil {
			o.call, in.Call.Stands = in.Call, true
		}
		l := o.Link(s.Res, serve.Observe.Path, in.Who)
		l.Quit = func() { o.ends(s, nil) }
		l.Sent = func(m proto.Message) {
			resp := proto.CloneOf(m.(*v3electionpb.LeaderResponse))
			s.Answer(resp, func() {
				if o.stream == s {
					o.told(resp)
				}
			})
		}
		l.Finished = func(err error) {
			in.Over(err)
			s.Finish(err, func() { o.ends(s, err) })
		}
		return l
	}
	s.Ask(q)
	o.checkSoon(s)
}

// ends gives a stream up, unless that was done.
func (o *onlooker) ends(s *client.Stream, err error) {
	if o.stream == s {
		o.Who.Heard(err)
		o.broken()
	}
}

func (o *onlooker) told(resp *v3electionpb.LeaderResponse) {
	r, kv := o.Run, resp.GetKv()
	r.World.Note(world.Judged, uint64(o.stream.To.Peer.ID), uint64(o.ID), client.Answer{Response: resp}.Hash())
	o.record.Told = append(o.record.Told, locks.LeaderTold{Stamp: r.Stamp(), KV: kv})
	r.Counts.Told++
	r.Story.SayOf(story.OfClients, "observer %d is told by %s: %v", o.ID, o.stream.To.Name, story.Text{Message: kv})
}

// checkSoon notices that the member is gone, or goes away by itself now and then.
func (o *onlooker) checkSoon(s *client.Stream) {
	s.Look(func() {
		switch {
		case o.stream != s:
		case !s.Stands(), client.Deserted(s.To), !o.Run.Healed && o.Chance.Permille(10):
			o.broken()
		default:
			o.checkSoon(s)
		}
	})
}

// broken ends the stream, and begins another.
func (o *onlooker) broken() {
	o.stream.HangUp()
	o.record.Live, o.stream = false, nil
	if o.call != nil {
		o.call.Stands, o.call = false, nil
	}
	o.openSoon()
}

// onlookerSettles is what it takes at most, without trouble, until an observer is told who leads. (Where nobody does, it is told nothing.)
const onlookerSettles = 3 * time.Second

func (o *onlooker) waits() string {
	if o.stream != nil && o.stream.Settled() && o.Run.World.Now() >= o.opened+onlookerSettles {
		return ""
	}
	return fmt.Sprintf("onlooker %d waits", o.ID)
}
