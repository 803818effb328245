package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Shipped is one history of backups in a bucket. It is only read, and members may go on shipping.
type Shipped struct {
	Bucket  port.Bucket
	Catalog *archive.Catalog
	// Progress, unless nil, is told of each object that is about to be read.
	Progress func(archive.Object)
	// Passed, unless nil, is told of each bad object for which others are tried.
	Passed func(*ObjectError)
}

// ObjectError is about an object that is damaged, or gone since it was listed.
type ObjectError struct {
	Object archive.Object
	Err    error
}

func (e *ObjectError) Error() string { return e.Object.Name() + ": " + e.Err.Error() }

// Unwrap returns what is wrong with the object.
func (e *ObjectError) Unwrap() error { return e.Err }

// UnreachableError refuses a moment to which the backups do not lead.
type UnreachableError struct {
	Wanted Moment
	// Bad are the objects that would have led there.
	Bad []*ObjectError
	// Before is the last point before it that they lead to, and After the first after it. Index 0:
	// there is none. Missing is the last entry that no object has, if objects lie beyond Before.
	Before, After archive.Point
	Missing       uint64
}

func (e *UnreachableError) Error() string {
	text := fmt.Sprintf("the backups do not cover %v", e.Wanted)
	for _, bad := range e.Bad {
		text += ": " + bad.Error()
	}
	if e.Missing > 0 && len(e.Bad) == 0 {
		text += fmt.Sprintf(": no object has entries %d to %d", e.Before.Index+1, e.Missing)
	}
	if e.Before.Index > 0 {
		text += fmt.Sprintf(". The closest earlier restore point is %v: use --to-entry %d",
			e.Before, e.Before.Index)
	}
	if e.After.Index > 0 {
		text += fmt.Sprintf(". The closest later restore point is %v: use --to-entry %d", e.After, e.After.Index)
	}
	if !e.Wanted.Time.IsZero() && e.Before.Index > 0 && e.After.Index+e.Missing == 0 &&
		len(e.Bad) == 0 {
		text += ". That is the last upload: if the cluster was idle afterwards, no write is missing"
	}
	if e.Before.Index == 0 && e.After.Index == 0 {
		text += ". There is no full backup to start from"
	}
	return text
}

// compareToTarget says whether a point is before a moment (-1), at it, or after it (1).
func compareToTarget(m Moment, p archive.Point) int {
	switch {
	case m.Revision != 0:
		return cmp.Compare(p.Revision, m.Revision)
	case !m.Time.IsZero():
		return cmp.Compare(p.UnixMs, m.Time.UnixMilli())
	}
	return cmp.Compare(p.Index, m.Index)
}

// StateAt makes the state of a moment, with its large values where outside says, and returns it
// with the point at which it ends. The zero Moment is the end of all that was shipped. A time means
// all entries before the first that was proposed then or later.
//
// It begins with the last base before the moment. Where an object is bad it tries others that have
// the same entries, but it never settles for an earlier moment: that is an UnreachableError.
func (s *Shipped) StateAt(at Moment, outside statemachine.Outside) (*statemachine.Machine,
	archive.Point, error) {
	if at == (Moment{}) {
		at.Index = s.Catalog.End().Index
	}
	if after, regressed := s.crossings(at); regressed {
		return nil, archive.Point{}, ambiguousTargetError(at, after)
	}
	var bad []*ObjectError
	for catalog := s.Catalog; ; catalog = catalog.Without(bad[len(bad)-1].Object) {
		base, unreachable := findFullBackup(catalog, at)
		if unreachable != nil {
			unreachable.Bad = bad
			return nil, archive.Point{}, unreachable
		}
		if len(bad) > 0 && s.Passed != nil {
			s.Passed(bad[len(bad)-1])
		}
		r, err := s.load(base, outside)
		if err == nil {
			err = r.replay(catalog.Chain(base.Index), at)
		}
		if err == nil && r.mismatch != nil {
			err = r.mismatch
			// The base may be what is wrong. One other is tried: each costs a whole replay.
			if _, unreachable := findFullBackup(catalog.Without(base), at); unreachable == nil && len(bad) == 0 {
				err = &ObjectError{base, errors.New("this object, or the log after it, yields a " +
					"state that differs from the leader's")}
			}
		}
		var objectErr *ObjectError
		if err == nil {
			return r.machine, r.point(), r.checkServed(at)
		} else if !errors.As(err, &objectErr) {
			return nil, archive.Point{}, err
		}
		if err := r.reclaimer.discard(); err != nil {
			return nil, archive.Point{}, err
		}
		bad = append(bad, objectErr)
	}
}

// crossings is Catalog.Crossings for a moment. An entry's index is never in doubt.
func (s *Shipped) crossings(at Moment) (after []archive.Point, regressed bool) {
	switch {
	case at.Revision != 0:
		revision := func(p archive.Point) int64 { return p.Revision }
		return s.Catalog.Crossings(revision, at.Revision, 0)
	case !at.Time.IsZero():
		unixMs := func(p archive.Point) int64 { return p.UnixMs }
		return s.Catalog.Crossings(unixMs, at.Time.UnixMilli(), archive.SkewMostMs)
	}
	return nil, false
}

// ambiguousTargetError refuses a moment about which members disagree, and names the points that it may follow.
func ambiguousTargetError(at Moment, after []archive.Point) error {
	cause := "clock"
	if at.Revision != 0 {
		cause = "state"
	}
	text := fmt.Sprintf("a member's %s was wrong, so %v cannot be located in the backups: use "+
		"--to-entry", cause, at)
	for _, p := range after {
		text += fmt.Sprintf(". One member reached it after %v", p)
	}
	return errors.New(text)
}

// findFullBackup returns the last base that leads to a moment.
func findFullBackup(c *archive.Catalog, at Moment) (base archive.Object, unreachable *UnreachableError) {
	unreachable = &UnreachableError{Wanted: at}
	for _, span := range slices.Backward(c.Spans()) {
		switch {
		case compareToTarget(at, span.From) > 0:
			unreachable.After = span.From
		case compareToTarget(at, span.To) >= 0:
			base = span.Bases[0]
			for _, b := range span.Bases[1:] {
				if compareToTarget(at, b.Point) > 0 {
					break
				}
				base = b
			}
			return base, nil
		default:
			unreachable.Before, unreachable.Missing = span.To, c.MissingAfter(span.To.Index)
			return base, unreachable
		}
	}
	return base, unreachable
}

// read has use read an object. An error about the object itself is an ObjectError. One about the
// bucket or the disk is not: the object may be intact.
func (s *Shipped) read(o archive.Object, consume func(io.Reader) error) error {
	if s.Progress != nil {
		s.Progress(o)
	}
	in, err := s.Bucket.Get(o.Name())
	missing := errors.Is(err, port.ErrNotExist)
	if err == nil {
		err = consume(in)
		_ = in.Close() // it was only read
	}
	switch {
	case err == nil, errors.Is(err, errTargetReached):
		return err
	case missing, errors.Is(err, port.ErrGarbled), errors.Is(err, statemachine.ErrSnapshot):
		return &ObjectError{Object: o, Err: err}
	}
	return fmt.Errorf("%s: %w", o.Name(), err)
}

// backupReplay is a state that is made of a base and the log after it.
type backupReplay struct {
	*Shipped
	machine *statemachine.Machine
	unixMs  int64 // of the base, or of the last entry that has a time
	// mismatch is the first of the objects in a row, up to the last one, after which the leader had
	// another hash than the replay. A later hash that is equal shows that the leader was wrong.
	mismatch  *ObjectError
	reclaimer *reclaimer
}

func (s *Shipped) load(base archive.Object, outside statemachine.Outside) (*backupReplay, error) {
	r := &backupReplay{Shipped: s, unixMs: base.UnixMs, reclaimer: newReclaimer(outside)}
	return r, s.read(base, func(in io.Reader) (err error) {
		if r.machine, err = r.reclaimer.load(in, outside); err != nil {
			return err
		}
		if history := r.machine.Shipping().History; r.point() != base.Point || history != base.History {
			return fmt.Errorf("%w: it holds %v of history %q", port.ErrGarbled, r.point(), history)
		}
		return nil
	})
}

func (r *backupReplay) point() archive.Point {
	index, _ := r.machine.Applied()
	return archive.Point{Index: index, Revision: r.machine.Revision(), UnixMs: r.unixMs}
}

// checkServed refuses a moment at which a shadow had no state that clients could see.
func (r *backupReplay) checkServed(at Moment) error {
	switch f := r.machine.Following(); {
	case f.Phase == statemachine.Copying:
		return fmt.Errorf("at %v the cluster was a shadow that had not finished copying its "+
			"source: choose a later restore point", at)
	case at.Revision != 0 && r.machine.Revision() != at.Revision:
		return fmt.Errorf("a forced promotion skipped %v: use --to-revision %d or %d", at,
			f.Final, r.machine.Revision())
	}
	return nil
}

// replay applies the entries of a chain up to a moment to which that leads.
func (r *backupReplay) replay(chain []archive.Object, at Moment) error {
	if compareToTarget(at, r.point()) == 0 {
		return nil
	}
	for _, o := range chain {
		err := r.read(o, func(in io.Reader) error { return r.replayObject(in, o, at) })
		if errors.Is(err, errTargetReached) {
			return nil
		}
		if err != nil || compareToTarget(at, o.Point) >= 0 {
			return err
		}
	}
	return nil
}

// replayObject applies what is new of one object. It returns errTargetReached for a moment within it.
func (r *backupReplay) replayObject(in io.Reader, o archive.Object, at Moment) error {
	hash, err := archive.ReadLog(in, o, func(e *raftpb.Entry) error {
		index, term := r.machine.Applied()
		switch {
		case e.GetIndex() <= index:
			return nil
		case e.GetTerm() < term:
			return fmt.Errorf("%w: entry %d belongs to a different Raft log",
				port.ErrGarbled, e.GetIndex())
		case at.Time.IsZero() && compareToTarget(at, r.point()) >= 0:
			return errTargetReached
		}
		return r.apply(e, o, at)
	})
	if err != nil {
		return err
	}
	// A moment by revision may leave out requests of the last entry.
	partial := at.Revision != 0 && r.machine.Revision() >= at.Revision
	if own := r.machine.StateHash(); hash == own {
		r.mismatch = nil
	} else if !partial && r.mismatch == nil {
		r.mismatch = &ObjectError{o, fmt.Errorf("%w: the leader's state hash after it was %016x, "+
			"but replay yields %016x", port.ErrGarbled, hash, own)}
	}
	return nil
}

func (r *backupReplay) apply(e *raftpb.Entry, object archive.Object, at Moment) error {
	envelope, err := decodeEntry(e, format.Newest)
	if err != nil {
		return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	if envelope != nil && len(envelope.Requests) > 0 && envelope.UnixMs > 0 {
		if !at.Time.IsZero() && !time.UnixMilli(envelope.UnixMs).Before(at.Time) {
			// Proposed after it was shipped: nobody can tell which of the two clocks was right.
			if envelope.UnixMs-object.UnixMs > archive.SkewMostMs {
				after, _ := r.crossings(at)
				return ambiguousTargetError(at, append([]archive.Point{r.point()}, after...))
			}
			return errTargetReached
		}
		r.unixMs = envelope.UnixMs
	}
	if err := applyDecoded(r.machine, e, envelope, cmp.Or(at.Revision, math.MaxInt64)); err != nil {
		return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	return r.reclaimer.shrink(r.machine)
}

// Begin makes the state of a moment that of a new cluster, and says where the old one is left.
func (s *Shipped) Begin(at Moment, b Beginning) (*statemachine.Machine, archive.Point, error) {
	machine, point, err := s.StateAt(at, b.Outside)
	if err == nil {
		b.Refound(machine)
	}
	return machine, point, err
}
