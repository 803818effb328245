package statemachine

import (
	"cmp"
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// A first attempt stops reading a compare's range after minFailures failing versions. One
	// suffices, unless it changes before the entry is applied. Each retry collects failureGrowth
	// times as many, to outrun writers that remove them.
	minFailures, failureGrowth = 8, 64
	// maxReadSetBytes bounds a read set. A request that needs more gets one that covers no value.
	maxReadSetBytes = 16 << 20
	// versionCost is the charge against a step's budget for visiting a version, in bytes.
	versionCost = 64
	// A request is starved after starvedConflicts conflicts, if the copies of hot keys overflow.
	// All members then read its values while applying, which blocks their event loops. So a request
	// that needs more than maxApplyReadBytes is retried instead, and fails at maxStarvedConflicts.
	starvedConflicts, maxStarvedConflicts = 2, 4
	maxApplyReadBytes                     = 128 << 20
)

// ReadSetBuilder builds the read set of one request. It reads the large values that a put or a
// transaction depends on, one at a time and in steps, as their number is unbounded.
type ReadSetBuilder struct {
	eval      evaluator // without a read set
	view      *View     // nil in ReadAhead
	request   *pb.InternalRaftRequest
	readSet   logentry.ReadSet
	bytes     int // estimated size of the encoded read set
	valueErrs []*store.ValueError

	// compares and keptPuts are the remaining work. The first compare resumes at its Key. It has
	// had failures failing versions so far, and stops at maxFailures.
	compares, keptPuts    []logentry.Dependency
	failures, maxFailures int
	// If predict is set, keptPuts is narrowed to the branches that the compares select. skipped
	// holds the puts of the other branches.
	predict bool
	skipped []logentry.Dependency
	// starved is set if the request gets a read set that covers no value, and so cannot conflict.
	starved bool
	// err fails the request without any reading.
	err error
}

// NewReadSetBuilder returns a ReadSetBuilder for a request that has been aborted conflicts times.
// The view must stay pinned until the ReadSetBuilder's last call.
func (v *View) NewReadSetBuilder(r *pb.InternalRaftRequest, conflicts int) *ReadSetBuilder {
	maxFailures := minFailures
	for range min(conflicts, 4) {
		maxFailures *= failureGrowth
	}
	f := newReadSetBuilder(v.keys.Reader, largeValueSize(v.store), r, maxFailures)
	f.view = v
	f.predict = conflicts == 0 && r.Put == nil && len(f.keptPuts) > 0 && v.format >= format.ReadSets
	if conflicts >= starvedConflicts && v.copiesMayOverflow() {
		f.endStarvation(conflicts)
	}
	return f
}

// ErrContended fails a request whose values change faster than they can be read.
var ErrContended = status.Error(codes.Aborted, "detcd: the request had no effect: it depends on "+
	"more than 128 MiB of values, which keep changing; compare revisions, or a smaller range")

var markStarved = mark.Staged("a starved request has its values read while it is applied")

// endStarvation handles a request whose writers outrun the copies of hot keys. Any further read set
// would conflict too.
func (f *ReadSetBuilder) endStarvation(conflicts int) {
	size := 0
	for _, d := range slices.Concat(f.compares, f.keptPuts) {
		f.eval.Scan(mvcc.NewSpan(d.Key, d.End), func(v *store.Version) bool {
			if v.ValueSize() >= f.readSet.LargeSize {
				size += v.ValueSize()
			}
			return size <= maxApplyReadBytes
		})
	}
	switch {
	case size <= maxApplyReadBytes:
		markStarved.Hit()
		f.starved = true
		f.maxFailures = math.MaxInt // all values must be readable: see Request
	case conflicts >= maxStarvedConflicts:
		f.err = ErrContended
		f.compares = nil
		f.keptPuts = nil
	}
}

// WithReadSet returns r with its read set. It runs all steps of a first attempt.
func (v *View) WithReadSet(r *pb.InternalRaftRequest) (*pb.InternalRaftRequest, error) {
	f := v.NewReadSetBuilder(r, 0)
	for f.Step(math.MaxInt) {
	}
	return f.Request()
}

// ReadAhead reads the values that a proposal's requests without a read set may depend on, and
// returns the errors. In Apply it would be too late to wait for a peer's copy. The proposal keeps
// the verdicts, so that Apply does not read those values again.
func (m *Machine) ReadAhead(e *logentry.Proposal) (valueErrs []*store.ValueError) {
	if m.store.AllInMemory() {
		return nil
	}
	for i, r := range e.Requests {
		if _, slow := m.NeedsReadSet(r); !slow {
			continue
		}
		if readSet, _ := logentry.DecodeReadSet(r); readSet != nil && readSet.LargeSize != logentry.NoLargeValues {
			continue
		}
		maxFailures := 1
		if i > 0 {
			maxFailures = math.MaxInt // earlier requests may remove any failing version
		}
		f := newReadSetBuilder(m.keys.Reader(), largeValueSize(m.store), r, maxFailures)
		f.Step(math.MaxInt)
		logentry.SetLocalReadSet(e, r, &logentry.ReadSet{
			Revision:  f.readSet.Revision,
			LargeSize: f.readSet.LargeSize,
			Runs:      f.readSet.Runs,
			Local:     true,
		})
		valueErrs = append(valueErrs, f.valueErrs...)
	}
	return valueErrs
}

func newReadSetBuilder(
	rd mvcc.Reader, largeSize int, r *pb.InternalRaftRequest, maxFailures int,
) *ReadSetBuilder {
	f := &ReadSetBuilder{eval: evaluator{Reader: rd}, request: r, maxFailures: maxFailures}
	f.readSet = logentry.ReadSet{
		Revision: rd.Revision(), LargeSize: largeSize,
		Runs: map[*pb.Compare][]logentry.VerdictRun{},
	}
	kept := map[string]bool{}
	logentry.VisitDependencies(r, func(d logentry.Dependency) {
		switch {
		case d.Compare == nil && !kept[string(d.Key)]:
			f.keptPuts, kept[string(d.Key)] = append(f.keptPuts, d), true
		case d.Compare != nil && d.MayReadLarge(f.readSet.LargeSize):
			f.compares = append(f.compares, d)
		}
	})
	return f
}

var markReadSetInSteps = mark.New("building a read set takes more than one step")

// Step reads about budget bytes, and reports whether more remain. It may wait for the disk.
func (f *ReadSetBuilder) Step(budget int) (more bool) {
	for budget > 0 && len(f.compares) > 0 {
		budget = f.stepCompare(budget)
	}
	if f.predict && len(f.compares) == 0 {
		f.skipUntaken()
	}
	// Kept values that fit the read set are read in one step, so that a ReadSetBuilder that waits
	// between steps holds none in memory.
	for ; budget > 0 && len(f.keptPuts) > 0; f.keptPuts = f.keptPuts[1:] {
		read := f.readKeptValue(f.keptPuts[0].Key)
		if f.coversNothing() {
			budget = budget - read
			f.readSet.Kept = nil
		}
	}
	if f.coversNothing() && len(f.skipped) > 0 {
		// The entry will carry no verdicts or values, and is never aborted. So the values of all
		// branches must be readable.
		f.keptPuts = append(f.keptPuts, f.skipped...)
		f.skipped = nil
	}
	more = len(f.compares)+len(f.keptPuts) > 0
	markReadSetInSteps.HitIf(more)
	return more
}

var markUntaken = mark.Rare("a read set omits the kept values of an untaken branch")

// skipUntaken omits the values that only untaken branches keep. If the transaction takes such a
// branch after all, it is aborted, as for any value that its read set lacks. The retry carries all
// branches, so a compare that keeps changing cannot starve it.
func (f *ReadSetBuilder) skipUntaken() {
	eval := evaluator{Reader: f.eval.Reader, readSet: &f.readSet, copies: &f.view.copies}
	taken := map[string]bool{}
	eval.collectKeptKeys(f.request.Txn, taken)
	all := f.keptPuts
	f.keptPuts = nil
	for _, put := range all {
		if taken[string(put.Key)] {
			f.keptPuts = append(f.keptPuts, put)
		} else {
			markUntaken.Hit()
			f.skipped = append(f.skipped, put)
		}
	}
	f.predict = false
}

// collectKeptKeys adds the keys of the ignore_value puts that a transaction would execute. If its
// compares cannot be evaluated, both branches count.
func (e *evaluator) collectKeptKeys(r *pb.TxnRequest, keys map[string]bool) {
	ops := r.GetFailure()
	if holds, evalErr := e.evalCompares(r.GetCompare()); evalErr != nil {
		ops = slices.Concat(r.GetSuccess(), ops)
	} else if holds {
		ops = r.GetSuccess()
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put.GetIgnoreValue() {
			keys[string(put.Key)] = true
		} else if nested := op.GetRequestTxn(); nested != nil {
			e.collectKeptKeys(nested, keys)
		}
	}
}

// coversNothing reports whether the entry will carry no verdicts or values.
func (f *ReadSetBuilder) coversNothing() bool { return f.starved || f.bytes > maxReadSetBytes }

// stepCompare continues the first compare, and returns the remaining budget.
func (f *ReadSetBuilder) stepCompare(budget int) int {
	d, done := &f.compares[0], true
	f.eval.Scan(mvcc.NewSpan(d.Key, d.End), func(v *store.Version) bool {
		switch {
		case f.failures >= f.maxFailures:
			f.recordVerdict(d.Compare, v, logentry.NotRead)
			return false
		case budget <= 0:
			d.Key = v.Key()
			done = false
			return false
		}
		budget -= versionCost + v.ValueSize()
		passes, err := f.eval.evalVersion(d.Compare, v)
		f.recordError(err)
		switch {
		case err != nil:
			f.recordVerdict(d.Compare, v, logentry.NotRead)
		case passes:
			f.recordVerdict(d.Compare, v, logentry.Pass)
		default:
			f.recordVerdict(d.Compare, v, logentry.Fail)
			f.failures++
		}
		return true
	})
	if done {
		f.compares = f.compares[1:]
		f.failures = 0
	}
	return budget
}

// recordVerdict starts a run, unless the last one has the same verdict.
func (f *ReadSetBuilder) recordVerdict(c *pb.Compare, v *store.Version, verdict logentry.Verdict) {
	runs, last := f.readSet.Runs[c], logentry.Pass
	if len(runs) > 0 {
		last = runs[len(runs)-1].Verdict
	}
	if verdict != last {
		f.readSet.Runs[c] = append(runs, logentry.VerdictRun{Start: v.Key(), Verdict: verdict})
		f.bytes += len(v.Key()) + 2
	}
}

// readKeptValue adds key's value to the read set if it is large, and returns the bytes read.
func (f *ReadSetBuilder) readKeptValue(key []byte) int {
	v := f.eval.Get(key)
	if v == nil || v.ValueSize() < f.readSet.LargeSize {
		return 0
	}
	value, err := f.eval.Value(v)
	f.recordError(err)
	if err == nil {
		f.readSet.Kept = append(f.readSet.Kept, logentry.KeptValue{
			Key: key, Value: value, ModRevision: v.Main(),
		})
		f.bytes += len(key) + len(value)
	}
	return v.ValueSize()
}

// recordError records a failed read. Reading continues, so that one pass finds all corrupt values.
func (f *ReadSetBuilder) recordError(err error) {
	if err != nil {
		f.valueErrs = append(f.valueErrs, err.(*store.ValueError))
	}
}

// Request returns the request to propose, after the last step. Its error is a ValueError if the
// request needs an unreadable value, or ErrContended.
//
// An entry cannot carry a read set in older format versions, if it is too large, or if the request
// is starved. All members then read while applying, and would exit at a lost value. So such a
// request is rejected if any value that it might need is unreadable.
func (f *ReadSetBuilder) Request() (*pb.InternalRaftRequest, error) {
	if f.err != nil {
		return nil, f.err
	}
	r, hasReadSets := f.request, f.view.format >= format.ReadSets
	if len(f.valueErrs) > 0 && (!hasReadSets || f.coversNothing() || !f.isSufficient()) {
		return nil, f.valueErrs[0]
	}
	if f.coversNothing() {
		f.readSet = logentry.ReadSet{Revision: f.readSet.Revision,
			LargeSize: logentry.NoLargeValues}
	}
	out := &pb.InternalRaftRequest{Header: r.Header, ID: r.ID, Put: r.Put, Txn: r.Txn}
	if hasReadSets {
		out.ProtoReflect().SetUnknown(f.readSet.Encode(r))
	}
	return out, nil
}

// isSufficient reports whether the read set decides the request, provided that nothing changes.
func (f *ReadSetBuilder) isSufficient() bool {
	eval := evaluator{Reader: f.eval.Reader, readSet: &f.readSet, copies: &f.view.copies}
	return f.request.Put == nil && eval.canEvaluate(f.request.Txn)
}

// ErrDeferred aborts a request on a read set conflict: a large value that it depends on has
// changed. The request has had no effect, and should be proposed again with a new read set.
var ErrDeferred = errors.New("statemachine: a value has changed since the proposer read it")

// NeedsReadSet reports whether a request needs a read set before it is proposed, and whether
// building it may wait for the disk or take long.
func (m *Machine) NeedsReadSet(r *pb.InternalRaftRequest) (needs, slow bool) {
	logentry.VisitDependencies(r, func(d logentry.Dependency) {
		if !d.MayReadLarge(largeValueSize(m.store)) {
			return
		}
		rd := m.keys.Reader()
		v := rd.Get(d.Key)
		needs, slow = true, slow || len(d.End) > 0 || v != nil && !m.store.InMemory(v)
	})
	return needs, slow
}

// LacksReadSet reports whether a request needs a read set, and has none.
func (m *Machine) LacksReadSet(r *pb.InternalRaftRequest) bool {
	needs, _ := m.NeedsReadSet(r)
	return needs && len(r.ProtoReflect().GetUnknown()) == 0
}

// largeValueSize returns the minimum size in bytes of a large value on this member.
func largeValueSize(s *store.Store) int {
	return cmp.Or(s.LargeValueSize(), logentry.NoLargeValues)
}
