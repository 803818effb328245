package archive

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/detcd/detcd/node/port"
)

// Catalog is what a bucket holds of one history. Each list is in the order of its last entries.
type Catalog struct {
	History            string
	Bases, Logs, Etcds []Object
}

// List returns the catalog of each history in a bucket. The one that was written last comes last.
func List(b port.Bucket) ([]*Catalog, error) {
	var all []*Catalog
	err := b.List("", "", func(name string, stored int64) bool {
		o, ok := Parse(name)
		if !ok {
			return true
		}
		if len(all) == 0 || all[len(all)-1].History != o.History {
			all = append(all, &Catalog{History: o.History})
		}
		o.Stored = stored
		all[len(all)-1].Add(o)
		return true
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b *Catalog) int {
		return cmp.Compare(a.End().UnixMs, b.End().UnixMs)
	})
	return all, nil
}

// Add adds an object of the catalog's history.
func (c *Catalog) Add(o Object) {
	objects := c.objectsOf(o.Kind)
	pos := sort.Search(len(*objects), func(i int) bool { return compareByEnd((*objects)[i], o) > 0 })
	*objects = slices.Insert(*objects, pos, o)
}

// compareByEnd orders objects as their names do. An upload that is tried again may end with the same
// entry, and arrive first.
func compareByEnd(a, b Object) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.UnixMs, b.UnixMs))
}

func (c *Catalog) objectsOf(kind Kind) *[]Object {
	switch kind {
	case Base:
		return &c.Bases
	case Log:
		return &c.Logs
	}
	return &c.Etcds
}

// End is the last point that a base or a log ends with, whether or not it can be restored.
func (c *Catalog) End() (end Point) {
	for _, list := range [][]Object{c.Bases, c.Logs} {
		if n := len(list); n > 0 && list[n-1].Index > end.Index {
			end = list[n-1].Point
		}
	}
	return end
}

// Stored is how many bytes all objects take.
func (c *Catalog) Stored() int64 {
	return totalBytes(c.Bases) + totalBytes(c.Logs) + totalBytes(c.Etcds)
}

func totalBytes(list []Object) (bytes int64) {
	for _, o := range list {
		bytes += o.Stored
	}
	return bytes
}

// Without returns the catalog without one object.
func (c *Catalog) Without(o Object) *Catalog {
	rest := *c
	objects := rest.objectsOf(o.Kind)
	same := func(p Object) bool { return p.Point == o.Point && p.First == o.First }
	*objects = slices.DeleteFunc(slices.Clone(*objects), same)
	return &rest
}

// Chain returns the objects of the log that lead on from an entry, as far as they do. Each has the
// entry after the last of the one before it, and may have earlier ones.
func (c *Catalog) Chain(after uint64) (chain []Object) {
	from := sort.Search(len(c.Logs), func(i int) bool { return c.Logs[i].Index > after })
	for _, o := range c.Logs[from:] {
		// One that is passed over ends before the next that fits, so it is never needed.
		if o.First <= after+1 && o.Index > after {
			chain, after = append(chain, o), o.Index
		}
	}
	return chain
}

// MissingAfter returns the last of the entries after one that no object has; 0: nothing follows.
func (c *Catalog) MissingAfter(index uint64) (missing uint64) {
	for _, o := range slices.Concat(c.Bases, c.Logs) {
		if before := cmp.Or(o.First, o.Index+1) - 1; before > index {
			missing = min(cmp.Or(missing, before), before)
		}
	}
	return missing
}

// Span is a stretch of a history of which each moment can be restored. Between two lies a gap.
type Span struct {
	From, To Point
	// Bases are those within it. The first is of the entry of From.
	Bases []Object
}

// SkewMostMs is how far the clocks of two members may differ before one of them counts as wrong.
const SkewMostMs = 60_000

// Spans returns what can be restored, oldest first.
func (c *Catalog) Spans() (spans []Span) {
	for _, base := range c.Bases {
		if n := len(spans); n > 0 && base.Index <= spans[n-1].To.Index {
			spans[n-1].Bases = append(spans[n-1].Bases, base)
			continue
		}
		s := Span{From: base.Point, To: base.Point, Bases: []Object{base}}
		if chain := c.Chain(base.Index); len(chain) > 0 {
			s.To = chain[len(chain)-1].Point
		}
		spans = append(spans, s)
	}
	// A leader that does not know that it is deposed dates its objects too late. Beyond SkewMostMs
	// it is rather a clock that is wrong, and nobody knows which.
	latest := int64(math.MaxInt64)
	for i := range slices.Backward(spans) {
		for _, p := range []*Point{&spans[i].To, &spans[i].From} {
			if p.UnixMs > latest && p.UnixMs-latest <= SkewMostMs {
				p.UnixMs = latest
			}
			latest = p.UnixMs
		}
	}
	return spans
}

// Crossings returns each point after which a measure, the time or the revision, has come to a
// value. setBack says that it has also gone back over that value by more than slack: then a leader
// was wrong, and the value tells no moment.
func (c *Catalog) Crossings(measure func(Point) int64, value, slack int64) (after []Point,
	regressed bool) {
	all := slices.Concat(c.Bases, c.Logs)
	slices.SortFunc(all, compareByEnd)
	for i := 1; i < len(all); i++ {
		switch prev, cur := measure(all[i-1].Point), measure(all[i].Point); {
		case prev < value && cur >= value:
			after = append(after, all[i-1].Point)
		case prev >= value && cur < value && prev-cur > slack:
			regressed = true
		}
	}
	return after, regressed
}

// Survey is what a leader has to know of a history in order to go on with it.
type Survey struct {
	// Base and Etcd are the newest of their kinds; zero: there is none.
	Base, Etcd Object
	// Tip is the last point that the base leads to, and LogStored the bytes of the log up to there.
	Tip       Point
	LogStored int64
	// Highest is the last entry that any object has.
	Highest uint64
}

// TakeSurvey looks at a history. It lists no log from before the newest base, which is most of it.
func TakeSurvey(b port.Bucket, history string) (s Survey, err error) {
	c := Catalog{History: history}
	if c.Bases, err = listObjects(b, history, Base, 0, matchAll); err != nil {
		return s, err
	}
	if c.Etcds, err = listObjects(b, history, Etcd, 0, matchAll); err != nil {
		return s, err
	}
	s.Base, s.Etcd = last(c.Bases), last(c.Etcds)
	if c.Logs, err = listObjects(b, history, Log, s.Base.Index+1, matchAll); err != nil {
		return s, err
	}
	s.Highest = max(c.End().Index, s.Etcd.Index)
	if s.Tip = s.Base.Point; s.Base.Index > 0 {
		if chain := c.Chain(s.Base.Index); len(chain) > 0 {
			s.Tip, s.LogStored = last(chain).Point, totalBytes(chain)
		}
	}
	return s, nil
}

func matchAll(Object) bool { return true }

func last(list []Object) (o Object) {
	if len(list) > 0 {
		o = list[len(list)-1]
	}
	return o
}

// listObjects returns the objects of a kind that end with an entry or later, until one is not wanted.
func listObjects(b port.Bucket, history string, kind Kind, from uint64,
	accept func(Object) bool) (found []Object, err error) {
	err = forEachObject(b, history, kind, from, func(o Object) bool {
		if !accept(o) {
			return false
		}
		found = append(found, o)
		return true
	})
	return found, err
}

// forEachObject visits the objects of a kind that end with an entry or later, until visit returns false.
func forEachObject(b port.Bucket, history string, kind Kind, from uint64, visit func(Object) bool) error {
	return b.List(kindPrefix(history, kind), namePrefix(history, kind, from), func(name string, n int64) bool {
		o, ok := Parse(name)
		o.Stored = n
		return !ok || visit(o)
	})
}
