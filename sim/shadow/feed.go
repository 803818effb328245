package shadow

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

// feed implements port.Feed. It looks at one life of a member of the source again and again, and
// keeps what it finds until the shadow asks. At a member that is cut off it finds nothing.
type feed struct {
	sourcePort
	seat *cluster.Seat
	of   *cluster.Process // nil until it has been reached
	next int64
	open *held // nil: it is closed

	spool []*pb.WatchResponse
	err   error
	waits func([]*pb.WatchResponse, error)
}

var errBroken = errors.New("the watch is broken")

// Watch implements port.Source.
func (s sourcePort) Watch(endpoint string, from int64) port.Feed {
	f := &feed{sourcePort: s, seat: s.seat(endpoint), next: from, open: s.opens()}
	f.look()
	return f
}

// Next implements port.Feed.
func (f *feed) Next(done func([]*pb.WatchResponse, error)) {
	f.waits = done
	f.give()
}

// Close implements port.Feed.
func (f *feed) Close() {
	if f.open != nil {
		f.open.open--
	}
	f.open, f.spool, f.err = nil, nil, errBroken
	f.give()
}

func (f *feed) give() {
	if f.waits == nil || len(f.spool) == 0 && f.err == nil {
		return
	}
	done, err := f.waits, f.err
	var some []*pb.WatchResponse
	if len(f.spool) > 0 {
		n := 1 + f.chance.Intn(len(f.spool))
		some, f.spool, err = f.spool[:n], f.spool[n:], nil
	}
	f.waits = nil
	f.inTurn(func() { done(some, err) })
}

func (f *feed) look() {
	switch {
	case f.err != nil || f.member.Seat.Process != f.member:
		return
	case f.cut || f.severed:
		f.after(0, time.Second, f.look)
		return
	}
	visit(f.pair, f.seat, func(m *cluster.Process, answer func([]*pb.WatchResponse, error)) {
		if f.of != nil && f.of != m {
			answer(nil, errBroken)
			return
		}
		f.of = m
		answer(f.read(m))
	}, func(all []*pb.WatchResponse, err error) {
		if f.err != nil {
			return
		}
		if f.spool, f.err = append(f.spool, all...), err; len(all) > 0 && all[0].GetCanceled() {
			f.err = errBroken
		}
		f.give()
		f.after(0, f.lag, f.look)
	})
}

// read makes the responses of what is new, some of them as fragments.
func (f *feed) read(m *cluster.Process) (all []*pb.WatchResponse, _ error) {
	v := m.Member.AcquireView()
	defer v.Release()
	header := &pb.ResponseHeader{ClusterId: m.Member.Status().ClusterID, Revision: v.Revision()}
	if f.next < v.CompactRevision() {
		return []*pb.WatchResponse{{Header: header, Canceled: true,
			CompactRevision: v.CompactRevision()}}, nil
	}
	revisions, err := revisionsOf(v, f.next)
	f.next = max(f.next, v.Revision()+1)
	// By revision: a watch that lags is read only a few times in a move.
	if (f.lie == skips || f.lie == repeats) && f.chance.Permille(min(500, 30*len(revisions))) {
		if f.lied = true; f.lie == skips {
			revisions = revisions[1:]
		} else {
			revisions = append(revisions, revisions[0])
		}
	}
	events := slices.Concat(revisions...)
	for len(events) > 0 {
		n := len(events)
		if f.chance.Permille(400) {
			n = 1 + f.chance.Intn(n)
		}
		all = append(all, &pb.WatchResponse{Header: header, Events: events[:n],
			Fragment: n < len(events)})
		events = events[n:]
	}
	return all, err
}

// revisionsOf returns the events of each revision from one on, which must not be compacted.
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
		one := &mvccpb.Event{Kv: e.KeyValue()}
		if e.Deleted() {
			one.Type = mvccpb.Event_DELETE
		}
		if e.Revision().Main != last {
			all, last = append(all, nil), e.Revision().Main
		}
		all[len(all)-1] = append(all[len(all)-1], one)
	}
	return all, nil
}
