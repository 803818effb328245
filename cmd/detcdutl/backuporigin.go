package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/node/backup/archive"
)

// A marker names a series' predecessor only after a restart. Otherwise this file infers what it can
// from the entries, revisions and times in the object names, which need no key.

// originKind is how a backup series relates to the earlier ones.
type originKind string

const (
	// originRestarted continues another series, as its marker says.
	originRestarted originKind = "restarted"
	// originSameLog continues another series' entries and revisions.
	originSameLog originKind = "same-log"
	// originRestored continues another series' revisions in a new Raft log.
	originRestored originKind = "restored"
	// originSkipped begins far above the revisions of the series before it.
	originSkipped originKind = "skipped-revisions"
	// originUnrelated continues no series.
	originUnrelated originKind = "unrelated"
)

// maxWritesPerEntry tells skipped revisions from written ones. Batches are far smaller on average.
const maxWritesPerEntry = 10_000

// seriesOrigin describes the beginning of a backup series, as text or JSON.
type seriesOrigin struct {
	Kind originKind `json:"kind"`
	// Series is the predecessor. For originSkipped it is only the last one in time.
	Series string `json:"series,omitempty"`
	// From is the predecessor's last object that this series may share.
	From *point `json:"from,omitempty"`
	// Diverged is set if the predecessor has later entries of the same Raft log, too.
	Diverged bool `json:"diverged,omitempty"`
}

func (o *seriesOrigin) String() string {
	switch o.Kind {
	case originRestarted:
		if o.Diverged {
			return fmt.Sprintf("continues series %s, which has later entries of its own: this "+
				"cluster was started from a copy of that one's data", o.Series)
		}
		return fmt.Sprintf("continues series %s: the cluster restarted after a reboot or a move, "+
			"or is a clone", o.Series)
	case originSameLog:
		text := fmt.Sprintf("continues series %s from about %v. The cluster found another "+
			"writer's uploads, or was force-started or recovered: the objects do not "+
			"record which", o.Series, o.From)
		if o.Diverged {
			text += ". Both series have later entries of their own"
		}
		return text
	case originRestored:
		return fmt.Sprintf("was probably restored from series %s, at about %v", o.Series, o.From)
	case originSkipped:
		return fmt.Sprintf("follows series %s, and skips revisions: it was restored or recovered. "+
			"The objects do not record from which series or point", o.Series)
	}
	return "continues no earlier series: the cluster started empty, or from data that is not here"
}

// uploadsOf returns a series' own full backups and log segments, in the order of their entries.
func uploadsOf(c *archive.Catalog) []archive.Object {
	objects := slices.DeleteFunc(slices.Concat(c.FullBackups, c.Logs),
		func(o archive.Object) bool { return o.History != c.History })
	slices.SortStableFunc(objects, func(a, b archive.Object) int {
		return cmp.Compare(a.Index, b.Index)
	})
	return objects
}

// lineage is a bucket's backup series, and how they are related.
type lineage struct {
	all     []*archive.Catalog
	uploads map[string][]archive.Object
	// origins has nil for the oldest series.
	origins map[string]*seriesOrigin
}

func newLineage(all []*archive.Catalog) *lineage {
	l := &lineage{all, map[string][]archive.Object{}, map[string]*seriesOrigin{}}
	for _, c := range all {
		l.uploads[c.History] = uploadsOf(c)
	}
	var firstUploads []archive.Object // of the series without a marker
	for _, c := range all {
		if predecessor := c.Origin.Follows; predecessor != "" {
			later := func(o archive.Object) bool { return o.Index > c.Origin.Index }
			l.origins[c.History] = &seriesOrigin{Kind: originRestarted, Series: predecessor,
				Diverged: slices.ContainsFunc(l.uploads[predecessor], later)}
		} else if own := l.uploads[c.History]; len(own) > 0 {
			firstUploads = append(firstUploads, own[0])
		}
	}
	// Oldest first, so that originOf knows the successors among its candidates.
	slices.SortStableFunc(firstUploads, func(a, b archive.Object) int {
		return cmp.Compare(a.UnixMs, b.UnixMs)
	})
	for _, first := range firstUploads {
		l.origins[first.History] = l.originOf(first)
	}
	return l
}

// originOf returns the origin of the series that begins with an object. That is never one of its
// successors, though these may have older objects once it has been pruned.
func (l *lineage) originOf(first archive.Object) *seriesOrigin {
	var older bool
	// shared is the best match for the series' first state, and latest the last upload before it.
	var shared, latest archive.Object
	var predecessor *archive.Catalog
	successors := l.successors(first.History)
	for _, c := range l.all {
		objects := l.uploads[c.History]
		if c.History == first.History || len(objects) == 0 || objects[0].UnixMs >= first.UnixMs ||
			slices.Contains(successors, c) {
			continue
		}
		older = true
		for _, o := range objects {
			if o.UnixMs > first.UnixMs {
				continue
			}
			if o.UnixMs >= latest.UnixMs {
				latest = o
			}
			if o.Revision <= first.Revision && o.Revision >= shared.Revision {
				shared = o
				predecessor = c
			}
		}
	}
	entries := first.Index
	if shared.Index < first.Index {
		entries -= shared.Index
	}
	switch {
	case !older:
		return nil
	case predecessor != nil && uint64(first.Revision-shared.Revision)/maxWritesPerEntry > entries:
		return &seriesOrigin{Kind: originSkipped, Series: latest.History}
	case shared.Revision <= 1: // every cluster begins there
		return &seriesOrigin{Kind: originUnrelated}
	}
	origin := &seriesOrigin{Kind: originRestored, Series: shared.History,
		From: new(pointOf(shared.Point))}
	if shared.Index < first.Index {
		end := predecessor.End()
		origin.Kind = originSameLog
		origin.Diverged = end.Revision > first.Revision || end.Index >= first.Index ||
			end.UnixMs > first.UnixMs
	}
	return origin
}

// successors returns the series that continue or follow one, directly or through others.
func (l *lineage) successors(series string) (successors []*archive.Catalog) {
	for _, c := range l.all {
		if origin := l.origins[c.History]; origin != nil && origin.Series == series {
			successors = append(append(successors, c), l.successors(c.History)...)
		}
	}
	return successors
}

// begunAt returns the series of a cluster that began at a start revision, later than the source
// series, or "". Its first upload comes within seconds.
func (l *lineage) begunAt(start int64, source string) string {
	const maxEarlyWrites = 1_000_000
	restored := l.uploads[source]
	for _, c := range l.all {
		own := l.uploads[c.History]
		if start > 0 && len(own) > 0 && len(restored) > 0 && own[0].UnixMs > restored[0].UnixMs &&
			start <= own[0].Revision && own[0].Revision < start+maxEarlyWrites {
			return c.History
		}
	}
	return ""
}

// warnings returns the reasons to doubt that a series has the cluster's latest data. expected is a
// successor that is no such reason.
func (l *lineage) warnings(series, expected string) (warnings []string) {
	for _, c := range l.successors(series) {
		if c.History == expected {
			continue
		}
		origin := l.origins[c.History]
		warnings = append(warnings, fmt.Sprintf("series %s has a successor. Series %s, which "+
			"ends at %v%s, %v.", series, c.History, backups.NewestPoint(c),
			backups.WrittenBy(c.Head().Writer), origin))
		if origin.Kind == originSameLog && origin.Diverged && origin.Series == series {
			warnings = append(warnings, fmt.Sprintf("series %s may have had two writers: what "+
				"follows %v may be a clone's.", series, origin.From))
		}
	}
	if o := l.origins[series]; o != nil && (o.Diverged || o.Kind == originUnrelated) {
		warnings = append(warnings, fmt.Sprintf("series %s %v.", series, o))
	}
	return warnings
}
