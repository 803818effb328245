package archive

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/detcd/detcd/node/port"
)

// Catalog lists the objects of one backup series. Each list is sorted by last entry.
type Catalog struct {
	// History is the name of the series.
	History string
	// Origin names its predecessor, or is zero. ListFrom includes the objects that it inherits.
	Origin Marker
	// Needs names the predecessors that hold these objects or lead to them, oldest first.
	Needs []string
	// FullBackups are the full backups, Logs the log segments, and EtcdSnapshots the etcd snapshot
	// files.
	FullBackups, Logs, EtcdSnapshots []Object
}

// List returns each backup series' own objects, the most recently written series last.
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

// Add inserts an object of the catalog's series.
func (c *Catalog) Add(o Object) {
	objects := c.objectsOf(o.Kind)
	pos := sort.Search(len(*objects), func(i int) bool { return compareByEnd((*objects)[i], o) > 0 })
	*objects = slices.Insert(*objects, pos, o)
}

// compareByEnd orders objects as their names do. A retried upload may end with the same entry, and
// arrive first.
func compareByEnd(a, b Object) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.UnixMs, b.UnixMs))
}

func (c *Catalog) objectsOf(kind Kind) *[]Object {
	switch kind {
	case FullBackup:
		return &c.FullBackups
	case Log:
		return &c.Logs
	}
	return &c.EtcdSnapshots
}

// End returns the last point of any full backup or log segment, even if it is not restorable.
func (c *Catalog) End() (end Point) {
	for _, objects := range [][]Object{c.FullBackups, c.Logs} {
		if n := len(objects); n > 0 && objects[n-1].Index > end.Index {
			end = objects[n-1].Point
		}
	}
	return end
}

// Stored returns the total size of all objects, in bytes.
func (c *Catalog) Stored() int64 {
	return totalBytes(c.FullBackups) + totalBytes(c.Logs) + totalBytes(c.EtcdSnapshots)
}

func totalBytes(objects []Object) (bytes int64) {
	for _, o := range objects {
		bytes += o.Stored
	}
	return bytes
}

// Without returns a copy of the catalog without o.
func (c *Catalog) Without(o Object) *Catalog {
	rest := *c
	objects := rest.objectsOf(o.Kind)
	same := func(p Object) bool { return p.Point == o.Point && p.First == o.First && p.ID == o.ID }
	*objects = slices.DeleteFunc(slices.Clone(*objects), same)
	return &rest
}

// Chain returns the log segments that continue from an entry without a gap. Consecutive segments
// may overlap. It ignores links, so call it on a Trunk or Branch.
func (c *Catalog) Chain(after uint64) (chain []Object) {
	from := sort.Search(len(c.Logs), func(i int) bool { return c.Logs[i].Index > after })
	for _, o := range c.Logs[from:] {
		// A skipped segment ends before the next one that fits, so it is never needed.
		if o.First <= after+1 && o.Index > after {
			chain, after = append(chain, o), o.Index
		}
	}
	return chain
}

// MissingAfter returns the last entry of the gap after index, or 0 if no object follows.
func (c *Catalog) MissingAfter(index uint64) (missing uint64) {
	for _, o := range slices.Concat(c.FullBackups, c.Logs) {
		if before := cmp.Or(o.First, o.Index+1) - 1; before > index {
			missing = min(cmp.Or(missing, before), before)
		}
	}
	return missing
}

// RestorableInterval is a restorable interval of a backup series. Intervals are separated by gaps.
type RestorableInterval struct {
	From, To Point
	// FullBackups are its full backups. The first is at From.
	FullBackups []Object
}

// MaxClockSkewMs is the maximum tolerated clock skew between members, in milliseconds.
const MaxClockSkewMs = 60_000

// Intervals returns the restorable intervals of the Trunk, oldest first.
func (c *Catalog) Intervals() (spans []RestorableInterval) {
	c = c.Trunk()
	for _, base := range c.FullBackups {
		if n := len(spans); n > 0 && base.Index <= spans[n-1].To.Index {
			spans[n-1].FullBackups = append(spans[n-1].FullBackups, base)
			continue
		}
		s := RestorableInterval{From: base.Point, To: base.Point, FullBackups: []Object{base}}
		if chain := c.Chain(base.Index); len(chain) > 0 {
			s.To = chain[len(chain)-1].Point
		}
		spans = append(spans, s)
	}
	// A leader that is unaware of being deposed dates its objects too late. A difference above
	// MaxClockSkewMs suggests a wrong clock instead, and either one may be wrong.
	latest := int64(math.MaxInt64)
	for i := range slices.Backward(spans) {
		for _, p := range []*Point{&spans[i].To, &spans[i].From} {
			if p.UnixMs > latest && p.UnixMs-latest <= MaxClockSkewMs {
				p.UnixMs = latest
			}
			latest = p.UnixMs
		}
	}
	return spans
}

// Crossings returns each point after which measure, the time or the revision, reaches value.
// regressed reports that it also fell back below value, by more than slack: then a leader was
// wrong, and value is ambiguous.
func (c *Catalog) Crossings(measure func(Point) int64, value, slack int64) (after []Point,
	regressed bool) {
	all := slices.Concat(c.FullBackups, c.Logs)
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

// Summary is the summary of a backup series for a leader that has no record of its objects.
type Summary struct {
	// FullBackup and Etcd are the newest objects of their kinds, or zero.
	FullBackup, Etcd Object
	// Tip is the last point restorable from FullBackup. LogStored is the size of the segments up to
	// it.
	Tip       Point
	LogStored int64
	// Highest is the last entry in any object.
	Highest uint64
}

// Summarize summarizes a backup series. It skips the segments before the newest full backup, which
// are the majority.
func Summarize(b port.Bucket, history string) (s Summary, err error) {
	lineage, err := ReadLineage(b, history)
	if err != nil {
		return s, err
	}
	c := Catalog{History: history}
	c.FullBackups, err = lineage.List(b, FullBackup, 0, matchAll)
	if err != nil {
		return s, err
	}
	c.EtcdSnapshots, err = lineage.List(b, Etcd, 0, matchAll)
	if err != nil {
		return s, err
	}
	s.FullBackup, s.Etcd = last(c.FullBackups), last(c.EtcdSnapshots)
	c.Logs, err = lineage.List(b, Log, s.FullBackup.Index+1, matchAll)
	if err != nil {
		return s, err
	}
	s.Highest = max(c.End().Index, s.Etcd.Index)
	s.Tip = s.FullBackup.Point
	if s.FullBackup.Index > 0 {
		if chain := c.Chain(s.FullBackup.Index); len(chain) > 0 {
			s.Tip, s.LogStored = last(chain).Point, totalBytes(chain)
		}
	}
	return s, nil
}

func matchAll(Object) bool { return true }

func last(objects []Object) (o Object) {
	if len(objects) > 0 {
		o = objects[len(objects)-1]
	}
	return o
}
