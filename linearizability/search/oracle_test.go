package search_test

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/search"
	"github.com/detcd/detcd/linearizability/search/searchtest"
)

// Small histories, most of them damaged, get the verdict of a search through every order.
func TestCheck_AgreesWithBruteForce(t *testing.T) {
	verdicts := map[string]int{}
	histories := suite.Size(3000, 40_000)
	for seed := range uint64(histories) {
		r := rand.New(rand.NewPCG(seed, 1))
		h := searchtest.Generate(seed, searchtest.Config{Operations: 3 + r.IntN(6),
			Clients: 1 + r.IntN(3), Keys: 1 + r.IntN(2), Unknown: 0.6 * r.Float64(),
			Foreign: 0.3 * r.Float64(), Watch: r.IntN(3) == 0, Exotic: r.IntN(2) == 0}).History
		h = clone(h)
		for range r.IntN(3) {
			damage(r, &h)
		}
		got, want := check(t, h), bruteForce(h)
		switch {
		case strings.Contains(got.Undecided, "older than the history") && !want:
			verdicts["undecided"]++
		case got.Undecided != "" || (got.Violation == nil) != want:
			t.Errorf("seed %d: brute force finds an order: %v, but Check says %s\n%s",
				seed, want, verdict(got), dump(h))
			verdicts["wrong"]++
			if verdicts["wrong"] == 10 {
				t.FailNow()
			}
		case want:
			verdicts["pass"]++
		default:
			verdicts["violation"]++
			if err := got.Violation.Draw(io.Discard); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Log(verdicts)
	if min(verdicts["pass"], verdicts["violation"]) < histories/5 {
		t.Errorf("one verdict is rare: %v", verdicts)
	}
}

func dump(h search.History) (text string) {
	for _, o := range h.Operations {
		text += fmt.Sprintf("%d..%d %v → %v\n", o.Call, o.Return,
			observed.FormatMessage(o.Request), o.Response)
	}
	for _, w := range h.Watches {
		for _, d := range w.Deliveries {
			text += fmt.Sprintf("%d %v\n", d.At, d.Response)
		}
	}
	return text
}

// clone separates the messages that the model shares between responses.
func clone(h search.History) search.History {
	for i, o := range h.Operations {
		if o.Response != nil {
			h.Operations[i].Response = proto.Clone(o.Response)
		}
	}
	for _, w := range h.Watches {
		for i, d := range w.Deliveries {
			w.Deliveries[i].Response = proto.CloneOf(d.Response)
		}
	}
	return h
}

// messagesIn returns a message and all that it contains.
func messagesIn(m proto.Message) (all []proto.Message) {
	_ = protorange.Options{Stable: true}.Range(m.ProtoReflect(), func(p protopath.Values) error {
		if inner, ok := p.Index(-1).Value.Interface().(interface{ Interface() proto.Message }); ok {
			all = append(all, inner.Interface())
		}
		return nil
	}, nil)
	return all
}

// damage makes one random change, after which the history may or may not be linearizable.
func damage(r *rand.Rand, h *search.History) {
	i := r.IntN(len(h.Operations))
	o := &h.Operations[i]
	target := o.Response
	switch n := r.IntN(8); {
	case n == 0 && len(h.Operations) > 1:
		h.Operations = slices.Delete(h.Operations, i, i+1)
		return
	case n == 1:
		shift := max(r.Int64N(21)-10, 1-o.Call)
		o.Call += shift
		o.Return += shift
		return
	case n < 4 && len(h.Watches) > 0 && len(h.Watches[0].Deliveries) > 0:
		w := &h.Watches[0]
		j := r.IntN(len(w.Deliveries))
		if n == 2 {
			w.Deliveries = slices.Delete(w.Deliveries, j, j+1)
			return
		}
		target = w.Deliveries[j].Response
	case target == nil:
		return
	}
	all := messagesIn(target)
	nudge := func(n *int64) { *n = max(0, *n+2*r.Int64N(2)-1) }
	switch m := all[r.IntN(len(all))].(type) {
	case *pb.ResponseHeader:
		nudge(&m.Revision)
	case *mvccpb.KeyValue:
		if m.Version > 0 && r.IntN(4) == 0 && len(m.Value) > 0 {
			m.Value = fmt.Appendf(nil, "v%d", i)
		} else if m.Version > 0 {
			nudge([]*int64{&m.Version, &m.CreateRevision, &m.ModRevision}[r.IntN(3)])
		}
	case *pb.RangeResponse:
		nudge(&m.Count)
		m.Kvs = m.Kvs[:min(len(m.Kvs), int(m.Count))]
	case *pb.DeleteRangeResponse:
		nudge(&m.Deleted)
	case *pb.PutResponse:
		m.PrevKv = nil
	case *pb.WatchResponse:
		m.Events = m.Events[:max(1, len(m.Events)-1)]
	}
}

// oracle tries every order of the operations on package model. At any time, the lease may expire,
// or a foreign write may take a revision.
type oracle struct {
	// operations include the deliveries, which have no request.
	operations []search.Operation
	events     []*mvccpb.Event
	newest     int64
}

func bruteForce(h search.History) bool {
	o := oracle{operations: slices.Clone(h.Operations)}
	for _, w := range h.Watches {
		for _, d := range w.Deliveries {
			o.events = append(o.events, d.Response.Events...)
			o.operations = append(o.operations, search.Operation{Return: d.At, Response: d.Response})
		}
	}
	for i := range o.operations {
		op := &o.operations[i]
		if op.Response == nil {
			op.Return = math.MaxInt64
			continue
		}
		o.newest = max(o.newest, revisionOf(op.Response))
		if isSerializable(op.Request) {
			op.Call = 0
		}
	}
	return o.extend(searchtest.NewState(), 0)
}

func isSerializable(request proto.Message) bool {
	if txn, ok := request.(*pb.TxnRequest); ok {
		return !slices.ContainsFunc(slices.Concat(txn.Success, txn.Failure),
			func(op *pb.RequestOp) bool { return !op.GetRequestRange().GetSerializable() })
	}
	r, _ := request.(*pb.RangeRequest)
	return r.GetSerializable()
}

func revisionOf(response proto.Message) int64 {
	if w, ok := response.(*pb.WatchResponse); ok {
		return w.Events[0].Kv.ModRevision
	}
	return response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader().Revision
}

// extend reports whether the operations that are not in the set done can follow a state.
func (o *oracle) extend(state *model.State, done uint64) bool {
	firstReturn := int64(math.MaxInt64)
	for i, op := range o.operations {
		if done&(1<<i) == 0 && op.Response != nil {
			firstReturn = min(firstReturn, op.Return)
			if revisionOf(op.Response) < state.Revision() {
				return false
			}
		}
	}
	if firstReturn == math.MaxInt64 {
		return o.eventsMatch(state)
	}
	for i, op := range o.operations {
		if done&(1<<i) != 0 || op.Call > firstReturn {
			continue
		}
		next := state.Clone()
		if fits(next, op) && o.extend(next, done|1<<i) {
			return true
		}
	}
	expired, skipped := state.Clone(), state.Clone()
	searchtest.Expire(expired)
	skipped.SkipTo(state.Revision() + 1)
	return expired.Revision() > state.Revision() && o.extend(expired, done) ||
		state.Revision() < o.newest && o.extend(skipped, done)
}

func fits(state *model.State, op search.Operation) bool {
	before := state.Revision()
	if op.Request == nil {
		return revisionOf(op.Response) == before
	}
	want, err := searchtest.Apply(state, op.Request)
	if err != nil || op.Response == nil {
		return state.Revision() > before
	}
	return revisionOf(want) == revisionOf(op.Response) &&
		proto.Equal(withoutHeaders(want), withoutHeaders(op.Response))
}

// withoutHeaders drops the headers, which the API does not define within a transaction.
func withoutHeaders(response proto.Message) proto.Message {
	if _, isTxn := response.(*pb.TxnResponse); !isTxn {
		return response
	}
	response = proto.Clone(response)
	for _, m := range messagesIn(response) {
		if header, ok := m.(*pb.ResponseHeader); ok {
			header.Revision = 0
		}
	}
	return response
}

// eventsMatch reports whether the watcher received all events, up to its last revision.
func (o *oracle) eventsMatch(state *model.State) bool {
	if len(o.events) == 0 {
		return true
	}
	last := o.events[len(o.events)-1].Kv.ModRevision
	want := slices.DeleteFunc(state.Events(),
		func(e *mvccpb.Event) bool { return e.Kv.ModRevision > last })
	return slices.EqualFunc(o.events, want, func(got, want *mvccpb.Event) bool {
		return got.Type == want.Type && proto.Equal(got.Kv, want.Kv) &&
			(got.PrevKv == nil || proto.Equal(got.PrevKv, want.PrevKv))
	})
}
