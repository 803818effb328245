package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// reaper is a client that deletes a key and compacts to the very revision of the deletion. Then a watcher begins there. It has to be told of the deletion still.
type reaper struct{ *client.Client }

// addReapers adds one to some of the runs that have watchers.
func addReapers(r *Actors) {
	if s := r.World.Stream("reaper"); r.Setup.Watchers == 0 || !s.Permille(120) {
		return
	}
	(&reaper{r.Add()}).think()
}

func (p *reaper) think() {
	p.Run.World.After(p.Chance.Duration(time.Second, 20*time.Second), world.Client, func() {
		if r := p.Run; r.Healed || r.Quiet || r.HistoryFull() {
			return
		}
		p.Move()
		put := p.Workload.Put()
		deletion := &pb.DeleteRangeRequest{Key: put.Message.(*pb.PutRequest).GetKey()}
		p.try(put.Message, put.Group, func(proto.Message) {
			p.try(deletion, put.Group, func(answer proto.Message) {
				at := client.HeaderOf(answer).GetRevision()
				p.try(&pb.CompactionRequest{Revision: at}, "", func(proto.Message) {
					p.watch(at)
					p.think()
				})
			})
		})
	})
}

// try makes a request. Where it fails, the reaper begins anew.
func (p *reaper) try(m proto.Message, group string, then func(answer proto.Message)) {
	var op int
	p.Done = func(ok bool) {
		if !ok {
			p.think()
			return
		}
		then(p.Run.History[op].Response)
	}
	op = p.Send(m, group)
}

// watch has all watchers that are there begin a watch of everything at a revision.
func (p *reaper) watch(from int64) {
	for _, w := range p.Run.Watchers {
		if w.Stream != nil && w.Stream.Live() < client.WatchesMost {
			w.Create(&pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}, nil)
		}
	}
}
