package statemachine

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

func compareAll(result pb.Compare_CompareResult, value string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Compare: []*pb.Compare{{
		Key: []byte("k"), RangeEnd: []byte("l"), Target: pb.Compare_VALUE, Result: result,
		TargetUnion: &pb.Compare_Value{Value: []byte(value)},
	}}}}
}

func keeping(keys ...string) *pb.InternalRaftRequest {
	r := &pb.TxnRequest{}
	for _, key := range keys {
		put := &pb.PutRequest{Key: []byte(key), IgnoreValue: true}
		r.Success = append(r.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return &pb.InternalRaftRequest{Txn: r}
}

// found is a request with its read set, as it comes out of the log.
func (g *filedMachine) found(r *pb.InternalRaftRequest) *pb.InternalRaftRequest {
	g.t.Helper()
	g.files.writeOut(g.m)
	with, err := g.m.Publish().WithReadSet(r)
	if err != nil {
		g.t.Fatal(err)
	}
	e, err := logentry.Decode(logentry.NewBatch(logentry.Origin{}, []*pb.InternalRaftRequest{with}).Encode(format.Newest), format.Newest)
	if err != nil {
		g.t.Fatal(err)
	}
	return e.Requests[0]
}

// answer applies a request while all values are in the files.
func (g *filedMachine) answer(r *pb.InternalRaftRequest) (result Result, reads int) {
	g.files.writeOut(g.m)
	g.files.reads = 0
	index, _ := g.m.Applied()
	origin := logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}
	results, _ := g.m.Apply(index+1, 1, logentry.NewBatch(origin, []*pb.InternalRaftRequest{r}),
		true)
	return results[0], g.files.reads
}

func TestReadSet_DecideACompareOfARange(t *testing.T) {
	const keys = 3 * minFailures
	each := func(g *filedMachine, from, to int, value string) {
		for i := from; i < to; i++ {
			g.put(fmt.Sprintf("k%02d", i), value)
		}
	}
	for _, c := range []struct {
		name      string
		failing   int // keys at the beginning
		meanwhile func(*filedMachine)
		want      string
	}{
		{"all pass", 0, func(*filedMachine) {}, "true"},
		{"one fails", 1, func(*filedMachine) {}, "false"},
		{"a long one has changed", 0, func(g *filedMachine) { each(g, 5, 6, "long value") }, "put off"},
		{"but another one fails", 1, func(g *filedMachine) { each(g, 5, 6, "long value") }, "false"},
		{"a short one has come that fails", 0, func(g *filedMachine) { each(g, 5, 6, "a") }, "false"},
		{"all that fail are repaired", minFailures - 1, func(g *filedMachine) { each(g, 0, minFailures, "z") }, "true"},
		{"all that were read are repaired", keys, func(g *filedMachine) { each(g, 0, minFailures, "z") }, "put off"},
	} {
		g := newFiledMachine(t, 5)
		each(g, 0, keys, "long value")
		each(g, 0, c.failing, "a long value")
		r := g.found(compareAll(pb.Compare_GREATER, "b"))
		c.meanwhile(g)
		result, reads := g.answer(r)
		got := "put off"
		if result.Err != ErrDeferred {
			got = fmt.Sprint(result.Response.(*pb.TxnResponse).GetSucceeded())
		}
		if got != c.want || reads > 0 {
			t.Errorf("%s: %s after %d reads, want %s", c.name, got, reads, c.want)
		}
	}
}

// The copies are part of the state: a machine that is restored from a snapshot decides by them.
func TestContested_ASecondTryCounts(t *testing.T) {
	for _, request := range []*pb.InternalRaftRequest{keeping("k"), compareAll(pb.Compare_LESS, "z")} {
		g := newFiledMachine(t, 5)
		g.put("k", "first value")
		r := g.found(request)
		g.put("k", "second value")
		if result, _ := g.answer(r); result.Err != ErrDeferred || g.m.Revision() != 3 {
			t.Fatalf("error %v, revision %d", result.Err, g.m.Revision())
		}
		r = g.found(request)
		g.put("k", "third value")
		g.put("k2", "a new value")
		restored, err := RestoreWith(bytes.NewReader(g.snapshot()), format.Newest, store.External{From: 5, Files: storetest.Files(g.files.ReadExtent)})
		if err != nil {
			t.Fatal(err)
		}
		g.m = restored
		if result, reads := g.answer(r); result.Err != nil || !result.Response.(*pb.TxnResponse).GetSucceeded() || reads > 0 {
			t.Errorf("%v, error %v, after %d reads", result.Response, result.Err, reads)
		}
		rd := g.m.keys.Reader()
		if value, _ := g.m.store.Value(rd.Get([]byte("k"))); string(value) != "third value" {
			t.Errorf("k is %q", value)
		}
		for range 2*minHotRevisions + expiryInterval {
			g.put("other", "")
		}
		if n := g.m.hotRanges.Len() + g.m.copies.Len(); n != 0 {
			t.Errorf("%d contests are left", n)
		}
	}
}

func TestContested_IsBoundedAndKeepsNothingThatIsDeleted(t *testing.T) {
	const size = 1 << 20
	g := newFiledMachine(t, 5)
	g.put("other", "")
	r := g.found(compareAll(pb.Compare_LESS, "z"))
	g.put("k", "a long value")
	if result, _ := g.answer(r); result.Err != ErrDeferred {
		t.Fatal(result)
	}
	copied := func() (sum int) {
		for _, c := range g.m.copies.Rows() {
			sum += len(c.value)
		}
		return sum
	}
	for i := range 20 {
		g.put(fmt.Sprint("k", i), "tiny")
	}
	if n := g.m.hotRanges.Len() + g.m.copies.Len(); n != 1 {
		t.Errorf("%d rows after puts of short values, want the contest alone", n)
	}
	for i := range 20 {
		g.put(fmt.Sprint("k", i), strings.Repeat("v", size))
		if n := copied(); n < min(i*size, evictToWeight-size) || n > maxTableWeight ||
			!g.m.copies.Has(valueCopy{key: fmt.Sprint("k", i)}) {
			t.Fatalf("after put %d the copies take %d bytes, or lack the newest", i, n)
		}
	}
	g.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}})
	if n := copied(); n != 0 {
		t.Errorf("%d bytes of deleted values are kept", n)
	}
}

// A transaction that keeps very much is not refused. It is treated as those of older formats are.
func TestReadSet_ThatAreTooLargeAreLeftOut(t *testing.T) {
	g := newFiledMachine(t, 5)
	var keys []string
	for i := range maxReadSetBytes>>20 + 1 {
		keys = append(keys, fmt.Sprint("k", i))
		g.put(keys[i], strings.Repeat("v", 1<<20))
	}
	request := keeping(keys...)
	request.Txn.Compare = compareAll(pb.Compare_GREATER, "a").Txn.Compare
	r := g.found(request)
	g.files.lost = true
	if n := len(g.m.ReadAhead(&logentry.Proposal{Requests: []*pb.InternalRaftRequest{r}})); n < len(
		keys) {
		t.Errorf("%d values are found damaged", n)
	}
	g.files.lost = false
	if result, _ := g.answer(r); result.Err != nil || !result.Response.(*pb.TxnResponse).GetSucceeded() || logentry.RequestSize(r) > 1000 {
		t.Errorf("a request of %d bytes: %v, error %v", logentry.RequestSize(r), result.Response, result.Err)
	}
}

// An entry of format 10 is read the same way by each later build.
func TestReadSet_EncodingStays(t *testing.T) {
	g := newFiledMachine(t, 5)
	g.put("k", "a long value")
	request := keeping("k")
	request.Txn.Compare = compareAll(pb.Compare_GREATER, "b").Txn.Compare
	request.Txn.Failure = request.Txn.Success
	const want = "\xc2\xb2\x04\x17" + "\x02\x05" + "\x01\x01k\x01" + "\x01\x01k\x02\x0ca long value"
	if got := string(g.found(request).ProtoReflect().GetUnknown()); got != want {
		t.Errorf("read sets %q, want %q", got, want)
	}
	if got := string(hotRange{"k", "l", 5, lifetime{3, 70}}.append(nil)); got != "\x01k\x01l\x05\x06\x8c\x01" {
		t.Errorf("a contest is %q", got)
	}
	if got := string(valueCopy{"k", []byte("v"), lifetime{3, 70}}.append(nil)); got != "\x01k\x01v\x06\x8c\x01" {
		t.Errorf("a copy is %q", got)
	}
}

// Contests that nobody needs any more keep no new one out.
func TestContested_TheOldestMakeRoom(t *testing.T) {
	markHotRowsEvicted.Expect(t)
	g := newFiledMachine(t, 5)
	many := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{}}
	for i := range maxTableWeight / rangeWeight {
		c := compareAll(pb.Compare_LESS, "z").Txn.Compare[0]
		c.Key = fmt.Append(nil, "k", i)
		many.Txn.Compare = append(many.Txn.Compare, c)
	}
	g.put("a", "a long value")
	for _, request := range []*pb.InternalRaftRequest{many, many, keeping("a")} {
		r := g.found(request)
		g.put("a", "a long value")
		g.put("kz", "a long value")
		g.answer(r)
	}
	if weight := g.m.hotRanges.Weight(); weight > maxTableWeight ||
		!g.m.hotRanges.Has(hotRange{key: "a"}) {
		t.Errorf("the contests weigh %d, or lack the newest", weight)
	}
}

// However the steps fall, each value is read once, and the read sets are the same.
func TestReadSetBuilder_InSteps(t *testing.T) {
	g := newFiledMachine(t, 5)
	const keys = 12
	for i := range keys {
		g.put(fmt.Sprintf("k%02d", i), []string{"long value", "long value", "a long value"}[i%3])
	}
	request := keeping("k00", "k00")
	request.Txn.Compare = append(compareAll(pb.Compare_GREATER, "b").Txn.Compare, compareAll(pb.Compare_LESS, "b").Txn.Compare...)
	want := g.found(request).ProtoReflect().GetUnknown()
	all := g.files.reads
	f, steps := g.m.Publish().NewReadSetBuilder(request, 0), 1
	for g.files.reads = 0; f.Step(1); steps++ {
		if g.files.reads > steps {
			t.Fatalf("%d reads in %d steps", g.files.reads, steps)
		}
	}
	if r, err := f.Request(); err != nil || !bytes.Equal(r.ProtoReflect().GetUnknown(), want) || g.files.reads != all {
		t.Errorf("%v after %d reads, error %v; want %q after %d", r, g.files.reads, err, want, all)
	}
}

// A compare without a read set has its range read once: ahead, and not again as it is applied.
func TestReadAhead_ReadsACompareOnce(t *testing.T) {
	g := newFiledMachine(t, 5)
	const keys = 20
	for i := range keys {
		g.put(fmt.Sprint("k", i), "long value")
	}
	g.files.writeOut(g.m)
	index, _ := g.m.Applied()
	changed := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k5"), Value: []byte("a long value")}}
	origin := logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}
	e := logentry.NewBatch(origin, []*pb.InternalRaftRequest{
		compareAll(pb.Compare_GREATER, "b"), changed, compareAll(pb.Compare_GREATER, "b")})
	g.files.reads = 0
	g.m.ReadAhead(e)
	results, _ := g.m.Apply(index+1, 1, e, true)
	holds := func(i int) bool { return results[i].Response.(*pb.TxnResponse).GetSucceeded() }
	if !holds(0) || holds(2) || g.files.reads != 2*keys {
		t.Errorf("the compares hold: %v, %v; %d reads", holds(0), holds(2), g.files.reads)
	}
}

// unlessFlag keeps some keys if the key "flag" does not exist, and else the key "other".
func unlessFlag(keys ...string) *pb.InternalRaftRequest {
	r := keeping(keys...)
	r.Txn.Compare = []*pb.Compare{{Key: []byte("flag"), Target: pb.Compare_VERSION}}
	r.Txn.Failure = keeping("other").Txn.Success
	return r
}

func TestReadSetBuilder_CarriesOnlyTheTakenBranch(t *testing.T) {
	nested := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestTxn{RequestTxn: unlessFlag("k").Txn}},
	}}}
	for _, request := range []*pb.InternalRaftRequest{unlessFlag("k"), nested} {
		g := newFiledMachine(t, 5)
		g.put("k", "a long value")
		g.put("other", strings.Repeat("v", 10_000))
		r := g.found(request)
		result, reads := g.answer(r)
		if result.Err != nil || reads > 0 || g.m.Revision() != 4 || logentry.RequestSize(r) > 200 {
			t.Errorf("%d bytes: error %v, %d reads, revision %d",
				logentry.RequestSize(r), result.Err, reads, g.m.Revision())
		}

		// A wrong prediction has no effect.
		r = g.found(request)
		g.put("flag", "1")
		result, reads = g.answer(r)
		if result.Err != ErrDeferred || reads > 0 || g.m.Revision() != 5 {
			t.Errorf("error %v, %d reads, revision %d", result.Err, reads, g.m.Revision())
		}
	}
}

// Members read on the spot for oversized read sets, in whichever branch they take.
func TestReadSetBuilder_OversizedReadSetCheckAllBranches(t *testing.T) {
	g := newFiledMachine(t, 5)
	g.put("other", "a long value")
	g.files.writeOut(g.m)
	var keys []string
	for i := range maxReadSetBytes>>20 + 1 {
		keys = append(keys, fmt.Sprint("k", i))
		g.put(keys[i], strings.Repeat("v", 1<<20))
	}
	g.files.lost = true
	f := g.m.Publish().NewReadSetBuilder(unlessFlag(keys...), 0)
	for f.Step(math.MaxInt) {
	}
	_, err := f.Request()
	if lost, _ := err.(*store.ValueError); lost == nil || string(lost.Key) != "other" {
		t.Errorf("error %v, want one about the key of the untaken branch", err)
	}
}
