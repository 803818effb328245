package statemachine

import (
	"cmp"
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// failingLeast is after how many versions that fail a compare a first try stops reading. One is
	// enough, as long as it is not changed before the entry is applied. Each further try names
	// failingGrowth times as many, so that writers who remove them are outrun.
	failingLeast, failingGrowth = 8, 64
	// findingsBytesMost bounds what findings add to an entry. A request that needs more has
	// findings by which no value is long.
	findingsBytesMost = 16 << 20
	// versionCost is what the look at a version counts in a step, beside the bytes that are read.
	versionCost = 64
)

// Finder makes the findings of one request. It reads the long values that a put or a transaction
// depends on, one at a time, and in steps: there may be any number of them.
type Finder struct {
	reader   decider // without findings
	view     *View   // nil in ReadAhead
	request  *pb.InternalRaftRequest
	findings entry.ReadSet
	bytes    int // about what the findings add to the entry
	damage   []*ValueError

	// compares and keeps are left to do. Of the first compare, the keys from its key on are left, and
	// failed versions have failed it so far. It is done when they are enough.
	compares, keeps []entry.Dependency
	failed, enough  int
	// predict: once the compares are done, keeps is narrowed to the branches that they select.
	// skipped are the keeps of the other branches.
	predict bool
	skipped []entry.Dependency
}

// NewFinder begins the findings of a request that was put off so many times. The view must stay pinned
// until the last call of the Finder.
func (v *View) NewFinder(r *pb.InternalRaftRequest, putOff int) *Finder {
	enough := failingLeast
	for range min(putOff, 4) {
		enough *= failingGrowth
	}
	f := newFinder(v.keys.Reader, longFrom(v.store), r, enough)
	f.view = v
	f.predict = putOff == 0 && r.Put == nil && len(f.keeps) > 0 && v.format >= format.Findings
	return f
}

// WithFindings is a first try of a Finder, with all its steps.
func (v *View) WithFindings(r *pb.InternalRaftRequest) (*pb.InternalRaftRequest, error) {
	f := v.NewFinder(r, 0)
	for f.Step(math.MaxInt) {
	}
	return f.Request()
}

// ReadAhead reads what the requests of an envelope may depend on that have no findings, and returns
// the values that can't be read. When Apply meets one, it is too late to wait for another member's
// copy. The envelope keeps the verdicts, so that Apply does not read for them again.
func (m *Machine) ReadAhead(e *Envelope) (damage []*ValueError) {
	if m.store.AllInMemory() {
		return nil
	}
	for i, r := range e.Requests {
		if _, slow := m.NeedsFindings(r); !slow {
			continue
		}
		if f, _ := entry.DecodeReadSet(r); f != nil && f.LargeSize != entry.NoLargeValues {
			continue
		}
		enough := 1
		if i > 0 {
			enough = math.MaxInt // the requests before it may remove any that fail
		}
		f := newFinder(m.keys.Reader(), longFrom(m.store), r, enough)
		f.Step(math.MaxInt)
		entry.SetLocalReadSet(e, r, &entry.ReadSet{
			Revision:  f.findings.Revision,
			LargeSize: f.findings.LargeSize,
			Runs:      f.findings.Runs,
			Local:     true,
		})
		damage = append(damage, f.damage...)
	}
	return damage
}

func newFinder(rd mvcc.Reader, largeSize int, r *pb.InternalRaftRequest, enough int) *Finder {
	f := &Finder{reader: decider{Reader: rd}, request: r, enough: enough}
	f.findings = entry.ReadSet{
		Revision: rd.Revision(), LargeSize: largeSize, Runs: map[*pb.Compare][]entry.VerdictRun{},
	}
	kept := map[string]bool{}
	entry.VisitDependencies(r, func(d entry.Dependency) {
		switch {
		case d.Compare == nil && !kept[string(d.Key)]:
			f.keeps, kept[string(d.Key)] = append(f.keeps, d), true
		case d.Compare != nil && d.MayReadLarge(f.findings.LargeSize):
			f.compares = append(f.compares, d)
		}
	})
	return f
}

var markFindingsInSteps = mark.New("the findings of a request take more than one step")

// Step reads about so many bytes, and says whether there is more to read. It may wait for the disk.
func (f *Finder) Step(bytes int) (more bool) {
	for bytes > 0 && len(f.compares) > 0 {
		bytes = f.compare(bytes)
	}
	if f.predict && len(f.compares) == 0 {
		f.skipUntaken()
	}
	// Kept values are read in one step as far as they fit: finders that wait don't hold them.
	for ; bytes > 0 && len(f.keeps) > 0; f.keeps = f.keeps[1:] {
		if read := f.keep(f.keeps[0].Key); f.tooLarge() {
			bytes, f.findings.Kept = bytes-read, nil
		}
	}
	if f.tooLarge() && len(f.skipped) > 0 {
		// Such an entry is never put off, so the values of all branches must be readable.
		f.keeps = append(f.keeps, f.skipped...)
		f.skipped = nil
	}
	more = len(f.compares)+len(f.keeps) > 0
	markFindingsInSteps.HitIf(more)
	return more
}

var markUntaken = mark.Rare("findings leave out the kept values of a branch that is not taken")

// skipUntaken leaves out the values that only untaken branches keep. If the transaction takes such a
// branch after all, it is put off, as for any value that its findings lack. The retry carries all
// branches, so a compare that keeps changing can't starve it.
func (f *Finder) skipUntaken() {
	d := decider{Reader: f.reader.Reader, findings: &f.findings, copies: &f.view.copies}
	taken := map[string]bool{}
	d.keptKeys(f.request.Txn, taken)
	all := f.keeps
	f.keeps = nil
	for _, keep := range all {
		if taken[string(keep.Key)] {
			f.keeps = append(f.keeps, keep)
		} else {
			markUntaken.Hit()
			f.skipped = append(f.skipped, keep)
		}
	}
	f.predict = false
}

// keptKeys adds the keys of the ignore_value puts that a transaction would execute. If its compares
// can't be decided, both branches count.
func (d *decider) keptKeys(r *pb.TxnRequest, keys map[string]bool) {
	ops := r.GetFailure()
	if holds, unknown := d.holdAll(r.GetCompare()); unknown != nil {
		ops = slices.Concat(r.GetSuccess(), ops)
	} else if holds {
		ops = r.GetSuccess()
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put.GetIgnoreValue() {
			keys[string(put.Key)] = true
		} else if nested := op.GetRequestTxn(); nested != nil {
			d.keptKeys(nested, keys)
		}
	}
}

func (f *Finder) tooLarge() bool { return f.bytes > findingsBytesMost }

// compare goes on with the first compare, and returns what is left of a step's bytes.
func (f *Finder) compare(bytes int) int {
	d, done := &f.compares[0], true
	f.reader.Scan(mvcc.NewSpan(d.Key, d.End), func(v *store.Version) bool {
		switch {
		case f.failed >= f.enough:
			f.note(d.Compare, v, entry.NotRead)
			return false
		case bytes <= 0:
			d.Key, done = v.Key(), false
			return false
		}
		bytes -= versionCost + v.ValueSize()
		switch passes, err := f.reader.passes(d.Compare, v); {
		case !f.read(err):
			f.note(d.Compare, v, entry.NotRead)
		case passes:
			f.note(d.Compare, v, entry.Pass)
		default:
			f.note(d.Compare, v, entry.Fail)
			f.failed++
		}
		return true
	})
	if done {
		f.compares, f.failed = f.compares[1:], 0
	}
	return bytes
}

// note begins a run, unless the last one has the same verdict.
func (f *Finder) note(c *pb.Compare, v *store.Version, is entry.Verdict) {
	all, last := f.findings.Runs[c], entry.Pass
	if len(all) > 0 {
		last = all[len(all)-1].Verdict
	}
	if is != last {
		f.findings.Runs[c] = append(all, entry.VerdictRun{Start: v.Key(), Verdict: is})
		f.bytes += len(v.Key()) + 2
	}
}

// keep returns how many bytes it has read.
func (f *Finder) keep(key []byte) int {
	v := f.reader.Get(key)
	if v == nil || v.ValueSize() < f.findings.LargeSize {
		return 0
	}
	if value, err := f.reader.Value(v); f.read(err) {
		f.findings.Kept = append(f.findings.Kept, entry.KeptValue{
			Key: key, Value: value, ModRevision: v.Main(),
		})
		f.bytes += len(key) + len(value)
	}
	return v.ValueSize()
}

// read says whether a value was read, and notes it if not. All damage is to be found in one go.
func (f *Finder) read(err error) bool {
	if err != nil {
		f.damage = append(f.damage, err.(*ValueError))
	}
	return err == nil
}

// Request returns the request to propose, after the last step. Its error is a ValueError, where the
// request needs a value that can't be read.
//
// Older format versions have no place for findings, and no entry has for those that are too large.
// Then all members read on the spot, and would end at a lost value. So such a request is refused
// for any value that it may come to need.
func (f *Finder) Request() (*pb.InternalRaftRequest, error) {
	r, carried := f.request, f.view.format >= format.Findings
	if len(f.damage) > 0 && (!carried || f.tooLarge() || !f.decide()) {
		return nil, f.damage[0]
	}
	if f.tooLarge() {
		f.findings = entry.ReadSet{Revision: f.findings.Revision, LargeSize: entry.NoLargeValues}
	}
	with := &pb.InternalRaftRequest{Header: r.Header, ID: r.ID, Put: r.Put, Txn: r.Txn}
	if carried {
		with.ProtoReflect().SetUnknown(f.findings.Encode(r))
	}
	return with, nil
}

// decide says whether the findings are all that the request needs, if nothing changes meanwhile.
func (f *Finder) decide() bool {
	d := decider{Reader: f.reader.Reader, findings: &f.findings, copies: &f.view.copies}
	return f.request.Put == nil && d.knows(f.request.Txn)
}

// ErrPutOff is the result of a request that depends on a long value which has changed since its
// findings were made. It has had no effect, and is to be proposed again with new ones.
var ErrPutOff = errors.New("statemachine: a value has changed since the proposer read it")

// NeedsFindings says whether a request must go through a Finder before it is proposed, and
// whether that may wait for the disk or take long.
func (m *Machine) NeedsFindings(r *pb.InternalRaftRequest) (needs, slow bool) {
	entry.VisitDependencies(r, func(d entry.Dependency) {
		if !d.MayReadLarge(longFrom(m.store)) {
			return
		}
		rd := m.keys.Reader()
		v := rd.Get(d.Key)
		needs, slow = true, slow || len(d.End) > 0 || v != nil && !m.store.InMemory(v)
	})
	return needs, slow
}

// LacksFindings says whether a request needs findings, and has none.
func (m *Machine) LacksFindings(r *pb.InternalRaftRequest) bool {
	needs, _ := m.NeedsFindings(r)
	return needs && len(r.ProtoReflect().GetUnknown()) == 0
}

// longFrom is the size in bytes from which on this member calls a value long.
func longFrom(s *store.Store) int { return cmp.Or(s.LongFrom(), entry.NoLargeValues) }
