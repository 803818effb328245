package actor

import (
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
)

// electionObserver observes the election, at one member at a time.
type electionObserver struct {
	client.Connection
	stream     *client.Stream // nil while disconnected
	record     *locks.ObserveRecord
	accessCall *access.Call
	openedAt   time.Duration
}

func (o *electionObserver) scheduleConnect() {
	o.Run.World.After(o.Rand.Duration(0, 500*time.Millisecond), world.Client, func() {
		if o.Rand.Permille(500) || o.At.Absent {
			o.SwitchEndpoint()
		}
		if o.At.Absent { // all known endpoints (Setup.Asked) may be absent
			o.At = o.Run.Replicas[o.Rand.Intn(len(o.Run.Replicas))]
		}
		if o.At.Process == nil || o.At.Host.Paused() || !client.Serves(o.At) {
			o.scheduleConnect()
			return
		}
		o.connect()
	})
}

func (o *electionObserver) connect() {
	r, s := o.Run, o.OpenStream()
	rec := &locks.ObserveRecord{Client: o.ID, Name: client.ElectionName, Call: r.Stamp(), Live: true}
	r.Observed = append(r.Observed, rec)
	o.stream, o.record, o.openedAt = s, rec, r.World.Now()
	r.Story.SayOf(story.OfClients, "observer %d connects to %s", o.ID, s.To.Name)
	q := &v3electionpb.LeaderRequest{Name: rec.Name}
	if r.Setup.HTTP2Calls.Lines > 0 {
		s.AsBytes(serve.Observe.Path, o.Who.Show())
	}
	s.Open = func() *client.Link {
		auth := o.Enter(s.Res, q)
		if auth.Call != nil {
			o.accessCall = auth.Call
			auth.Call.Streaming, auth.Call.StillOpen = true, true
		}
		l := o.Link(s.Res, serve.Observe.Path, auth.Who)
		l.Quit = func() { o.handleStreamEnd(s, nil) }
		l.Sent = func(m proto.Message) {
			resp := proto.CloneOf(m.(*v3electionpb.LeaderResponse))
			s.Answer(resp, func() {
				if o.stream == s {
					o.handleResponse(resp)
				}
			})
		}
		l.Finished = func(err error) {
			auth.Over(err)
			s.Finish(err, func() { o.handleStreamEnd(s, err) })
		}
		return l
	}
	s.Ask(q)
	o.monitor(s)
}

// handleStreamEnd reconnects, if s is still the current stream.
func (o *electionObserver) handleStreamEnd(s *client.Stream, err error) {
	if o.stream == s {
		o.Who.Heard(err)
		o.reconnect()
	}
}

func (o *electionObserver) handleResponse(resp *v3electionpb.LeaderResponse) {
	r, kv := o.Run, resp.GetKv()
	r.World.Note(world.Judged, uint64(o.stream.To.Peer.ID), uint64(o.ID), client.Answer{Response: resp}.Hash())
	o.record.Responses = append(o.record.Responses, locks.ObserveResponse{Stamp: r.Stamp(), KV: kv})
	r.Counts.WatchEvents++
	r.Story.SayOf(story.OfClients, "observer %d receives from %s: %v", o.ID, o.stream.To.Name, story.Text{Message: kv})
}

// monitor polls the stream, and reconnects when it breaks, or at random.
func (o *electionObserver) monitor(s *client.Stream) {
	s.Poll(func() {
		switch {
		case o.stream != s:
		case !s.IsLive(), client.ClientsAvoid(s.To), !o.Run.Healed && o.Rand.Permille(10):
			o.reconnect()
		default:
			o.monitor(s)
		}
	})
}

func (o *electionObserver) reconnect() {
	o.stream.HangUp()
	o.record.Live = false
	o.stream = nil
	if o.accessCall != nil {
		o.accessCall.StillOpen = false
		o.accessCall = nil
	}
	o.scheduleConnect()
}

// observerSettleTime bounds how long an observer waits to learn the leader, without faults. If
// there is no leader, it gets no response.
const observerSettleTime = 3 * time.Second

func (o *electionObserver) describePending() string {
	if o.stream != nil && o.stream.Settled() && o.Run.World.Now() >= o.openedAt+observerSettleTime {
		return ""
	}
	return fmt.Sprintf("observer %d is waiting", o.ID)
}
