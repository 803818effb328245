package migration

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// feed implements port.Feed. It polls one process of the source, and buffers the events until the
// shadow requests them. A member that is cut off from its peers has no new events.
type feed struct {
	sourcePort
	replica *cluster.Replica
	process *cluster.Process // nil until the first contact
	next    int64
	handles *handleCount // nil after Close

	buffered []*pb.WatchResponse
	err      error
	waiter   func([]*pb.WatchResponse, error)
}

var errBroken = errors.New("the watch is broken")

// Watch implements port.Source.
func (s sourcePort) Watch(endpoint string, from int64) port.Feed {
	f := &feed{sourcePort: s, replica: s.replica(endpoint), next: from, handles: s.openHandle()}
	f.poll()
	return f
}

// Next implements port.Feed.
func (f *feed) Next(done func([]*pb.WatchResponse, error)) {
	f.waiter = done
	f.deliver()
}

// Close implements port.Feed.
func (f *feed) Close() {
	if f.handles != nil {
		f.handles.open--
	}
	f.handles = nil
	f.buffered = nil
	f.err = errBroken
	f.deliver()
}

func (f *feed) deliver() {
	if f.waiter == nil || len(f.buffered) == 0 && f.err == nil {
		return
	}
	done, err := f.waiter, f.err
	var batch []*pb.WatchResponse
	if len(f.buffered) > 0 {
		n := 1 + f.rng.Intn(len(f.buffered))
		batch = f.buffered[:n]
		f.buffered = f.buffered[n:]
		err = nil
	}
	f.waiter = nil
	f.inTurn(func() { done(batch, err) })
}

func (f *feed) poll() {
	switch {
	case f.err != nil || f.member.Replica.Process != f.member:
		return
	case f.partitioned || f.sourceUnreachable:
		f.after(0, time.Second, f.poll)
		return
	}
	runOn(f.pair, f.replica, func(m *cluster.Process, respond func([]*pb.WatchResponse, error)) {
		if f.process != nil && f.process != m {
			respond(nil, errBroken)
			return
		}
		f.process = m
		respond(f.read(m))
	}, func(all []*pb.WatchResponse, err error) {
		if f.err != nil {
			return
		}
		f.buffered = append(f.buffered, all...)
		f.err = err
		if len(all) > 0 && all[0].GetCanceled() {
			f.err = errBroken
		}
		f.deliver()
		f.after(0, f.watchLag, f.poll)
	})
}

// read returns the new events as watch responses, some of them fragments.
func (f *feed) read(m *cluster.Process) (all []*pb.WatchResponse, _ error) {
	v := m.Member.AcquireView()
	defer v.Release()
	header := &pb.ResponseHeader{ClusterId: m.Member.Status().ClusterID, Revision: v.Revision()}
	f.redirect(header)
	if f.cancelsWatch() {
		return []*pb.WatchResponse{{Header: header, Canceled: true, CancelReason: "no leader"}}, nil
	}
	if f.next < v.CompactRevision() {
		return []*pb.WatchResponse{{Header: header, Canceled: true,
			CompactRevision: v.CompactRevision()}}, nil
	}
	revisions, err := revisionsOf(v, f.next)
	f.next = max(f.next, v.Revision()+1)
	// The probability is per revision, as a lagging watch is polled only a few times.
	if (f.sourceBug == skipRevision || f.sourceBug == repeatRevision) && f.rng.Permille(min(500, 30*len(revisions))) {
		f.bugTriggered = true
		if f.sourceBug == skipRevision {
			revisions = revisions[1:]
		} else {
			revisions = append(revisions, revisions[0])
		}
	}
	events := slices.Concat(revisions...)
	for len(events) > 0 {
		n := len(events)
		if f.rng.Permille(400) {
			n = 1 + f.rng.Intn(n)
		}
		all = append(all, &pb.WatchResponse{Header: header, Events: events[:n],
			Fragment: n < len(events)})
		events = events[n:]
	}
	return all, err
}

// revisionsOf returns the events since from, grouped by revision. from must not be compacted.
func revisionsOf(v *statemachine.View, from int64) (all [][]*mvccpb.Event, _ error) {
	events, err := v.Events(from)
	if err != nil {
		return nil, err
	}
	last := int64(0)
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		if err := e.Load(false); err != nil {
			return nil, err
		}
		event := &mvccpb.Event{Kv: e.KeyValue()}
		if e.Deleted() {
			event.Type = mvccpb.Event_DELETE
		}
		if e.Revision().Main != last {
			all, last = append(all, nil), e.Revision().Main
		}
		all[len(all)-1] = append(all[len(all)-1], event)
	}
	return all, nil
}
