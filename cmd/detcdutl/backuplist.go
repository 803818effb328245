package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/node/backup/archive"
)

// backupListCommand lists the restorable intervals, from object names alone.
func backupListCommand(p *printer) *cobra.Command {
	var src backups.Source
	c := &cobra.Command{
		Use:   "list URL",
		Short: "Show what can be restored from a bucket, and the gaps",
		Long: `Show what can be restored from a bucket, and the gaps.

URL is the members' --backup-to. A cluster starts a new backup series when it is bootstrapped,
restored, recovered or force-started. After a reboot or a move of all members, and in a clone, the
new series continues the old one, and includes its objects. "needs" names the series that hold them,
and the points that are lost if you delete those. The old one is not listed separately if its only
successor began from its last clean stop. The most recent series is listed last. Any point within a
span can be restored, and none within a gap. A base is a full backup.

Only object names are read, so this needs no key and detects no corruption or fork. A series' origin
may be inferred from its oldest object, and be wrong once its beginning has been pruned.
Output formats: simple, json.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return src.WithCatalogs(args[0], 0, c.ErrOrStderr(), func(b backups.Bucket, catalogs []*archive.Catalog) error {
				var text strings.Builder
				histories := []seriesListing{}
				all := catalogs
				if src.Series != "" {
					all = backups.RelatedSeries(b, catalogs[0])
				}
				related := newLineage(all)
				for _, c := range catalogs {
					l := listingOf(c, c.Intervals())
					l.Origin = related.origins[c.History]
					for _, successor := range related.successors(c.History) {
						l.Successors = append(l.Successors, successor.History)
					}
					l.write(&text)
					histories = append(histories, l)
				}
				if len(catalogs) == 0 {
					fmt.Fprintf(&text, "%v.\n", backups.NoneError(b))
				}
				return p.print(show.Custom(text.String(), map[string]any{"histories": histories}))
			})
		},
	}
	src.AddListFlags(c.Flags())
	return c
}

// seriesListing describes a backup series, as text or JSON.
type seriesListing struct {
	History string       `json:"history"`
	Objects int          `json:"objects"`
	Bytes   int64        `json:"bytes"`
	Spans   []listedSpan `json:"spans"` // the restorable intervals
	// Gaps has the interval after each of Spans but the last.
	Gaps []interval `json:"gaps"`
	// Beyond describes the objects after the last restorable interval.
	Beyond    *unrestorableTail `json:"beyond,omitempty"`
	EtcdFiles []listedFile      `json:"etcdFiles"`
	// Writer is the host that uploaded the newest object, if that is recorded.
	Writer string `json:"writer,omitempty"`
	// Origin is nil for the oldest series. Successors continue or follow this one.
	Origin     *seriesOrigin `json:"origin,omitempty"`
	Successors []string      `json:"successors,omitempty"`
	// Needs is nil if the series restores all of Spans from its own objects.
	Needs *dependency `json:"needs,omitempty"`
}

// dependency describes the predecessors whose objects a series uses.
type dependency struct {
	Series []string `json:"series"`
	// Before is the series' first own full backup, or nil if it has none.
	Before *point `json:"before,omitempty"`
}

func dependencyOf(c *archive.Catalog, spans []archive.RestorableInterval) *dependency {
	if len(c.Needs) == 0 {
		return nil
	}
	for _, s := range spans {
		for _, o := range s.FullBackups {
			if o.History == c.History {
				return &dependency{Series: c.Needs, Before: new(pointOf(o.Point))}
			}
		}
	}
	return &dependency{Series: c.Needs}
}

func (d *dependency) String() string {
	series := "series " + strings.Join(d.Series, ", ")
	if d.Before == nil {
		return series + " for ALL points: it has no full backup of its own yet"
	}
	return fmt.Sprintf("%s for the points before its own first full backup, at %v", series, d.Before)
}

// point is an archive.Point in JSON output.
type point struct {
	Entry    uint64    `json:"entry"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
}

func pointOf(p archive.Point) point { return point{p.Index, p.Revision, p.Time()} }

func (p point) String() string {
	return archive.Point{Index: p.Entry, Revision: p.Revision, UnixMs: p.Time.UnixMilli()}.String()
}

type interval struct {
	From point `json:"from"`
	To   point `json:"to"`
}

type listedSpan struct {
	interval
	Bases int `json:"bases"` // the number of full backups
}

// unrestorableTail describes the objects that end after the last restorable interval.
type unrestorableTail struct {
	Objects int   `json:"objects"`
	To      point `json:"to"`
	// Missing names the data that would continue that interval.
	Missing string `json:"missing"`
}

type listedFile struct {
	Name string `json:"name"`
	point
	Bytes int64 `json:"bytes"`
}

// listingOf describes a backup series with the given restorable intervals.
func listingOf(c *archive.Catalog, spans []archive.RestorableInterval) seriesListing {
	objects := slices.Concat(c.FullBackups, c.Logs, c.EtcdSnapshots)
	l := seriesListing{History: c.History, Objects: len(objects), Bytes: c.Stored(),
		Spans: []listedSpan{}, Gaps: []interval{}, EtcdFiles: []listedFile{},
		Writer: c.Head().Writer, Needs: dependencyOf(c, spans)}
	var end archive.Point
	for i, s := range spans {
		if i > 0 {
			l.Gaps = append(l.Gaps, interval{pointOf(end), pointOf(s.From)})
		}
		l.Spans = append(l.Spans, listedSpan{interval{pointOf(s.From), pointOf(s.To)}, len(s.FullBackups)})
		end = s.To
	}
	for _, o := range c.EtcdSnapshots {
		l.EtcdFiles = append(l.EtcdFiles, listedFile{o.Name(), pointOf(o.Point), o.Stored})
	}
	later := slices.DeleteFunc(objects, func(o archive.Object) bool { return o.Index <= end.Index })
	if len(later) > 0 {
		l.Beyond = &unrestorableTail{len(later), pointOf(backups.NewestPoint(c)), missingAfter(c, end)}
	}
	return l
}

// missingAfter names the missing data after end, as precisely as it is known.
func missingAfter(c *archive.Catalog, end archive.Point) string {
	if end.Index == 0 {
		return fmt.Sprintf("a base in %s/%s/", c.History, archive.FullBackup)
	}
	last := cmp.Or(c.MissingAfter(end.Index), backups.NewestPoint(c).Index)
	return fmt.Sprintf("entries %d to %d in %s/%s/", end.Index+1, last, c.History, archive.Log)
}

func (l *seriesListing) write(w io.Writer) {
	fmt.Fprintf(w, "Series %s: %s, %s\n", l.History, pluralize(l.Objects, "object"),
		backups.FormatBytes(l.Bytes))
	if l.Origin != nil {
		fmt.Fprintf(w, "  origin   %v\n", l.Origin)
	}
	if l.Needs != nil {
		fmt.Fprintf(w, "  needs    %v\n", l.Needs)
	}
	if len(l.Successors) > 0 {
		fmt.Fprintf(w, "  next     %s\n", strings.Join(l.Successors, ", "))
	}
	for i, s := range l.Spans {
		if i > 0 {
			gap := l.Gaps[i-1]
			fmt.Fprintf(w, "  GAP      of %v: no moment between these spans can be restored\n",
				gap.To.Time.Sub(gap.From.Time).Round(time.Second))
		}
		fmt.Fprintf(w, "  span     from %v\n           to   %v, with %s\n", s.From, s.To,
			pluralize(s.Bases, "full backup"))
	}
	if l.Writer != "" {
		fmt.Fprintf(w, "  writer   %s\n", l.Writer)
	}
	if b := l.Beyond; b != nil {
		fmt.Fprintf(w, "  BEYOND   %s that cannot be restored, up to %v\n           missing: %s\n",
			pluralize(b.Objects, "object"), b.To, b.Missing)
	}
	for _, f := range l.EtcdFiles {
		fmt.Fprintf(w, "  etcdutl  %s, %s\n", f.Name, backups.FormatBytes(f.Bytes))
	}
}

// pluralize formats a count with a noun whose plural ends in s.
func pluralize(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
