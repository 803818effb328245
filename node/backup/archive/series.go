package archive

import (
	"slices"

	"github.com/detcd/detcd/node/port"
)

// ListSeries returns the names of the backup series in a bucket, without listing all objects.
func ListSeries(b port.Bucket) (names []string, err error) {
	all, err := listSeries(b)
	for _, s := range all {
		if !s.onlyMarkers {
			names = append(names, s.name)
		}
	}
	return names, err
}

type listedSeries struct {
	name        string
	onlyMarkers bool
}

func listSeries(b port.Bucket) (all []listedSeries, err error) {
	for after := ""; ; {
		var found listedSeries
		err := b.List("", after, func(name string, _ int64) bool {
			if o, ok := Parse(name); ok {
				found.name = o.History
			} else if m, ok := ParseMarker(name); ok { // markers sort after every Kind
				found = listedSeries{m.History, true}
			}
			return found.name == ""
		})
		if err != nil || found.name == "" {
			return all, err
		}
		all = append(all, found)
		after = found.name + "/z" // sorts after all its names
	}
}

// ListFrom returns the catalog of a series' Lineage, starting with the last full backup of its
// Trunk at or before an entry, or else with the oldest one. Entry 0 lists everything.
//
// Skipping the older log also skips the delete markers that pruning leaves in a versioned bucket.
func ListFrom(b port.Bucket, history string, entry uint64) (c *Catalog, err error) {
	lineage, err := ReadLineage(b, history)
	if err != nil {
		return nil, err
	}
	c = &Catalog{History: history, Origin: lineage[len(lineage)-1].origin}
	c.FullBackups, err = lineage.List(b, FullBackup, 0, matchAll)
	if err != nil {
		return nil, err
	}
	c.EtcdSnapshots, err = lineage.List(b, Etcd, 0, matchAll)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(c.EtcdSnapshots, compareByEnd)
	slices.SortStableFunc(c.FullBackups, compareByEnd)
	bases := c.FullBackups
	for first := max(0, len(upTo(bases, entry))-1); ; first-- {
		c.FullBackups = bases[first:]
		from := uint64(0)
		if entry > 0 && len(c.FullBackups) > 0 {
			from = c.FullBackups[0].Index // the segment that leads to it can show a fork
		}
		c.Logs, err = lineage.List(b, Log, from, matchAll)
		if err != nil {
			return nil, err
		}
		slices.SortStableFunc(c.Logs, compareByEnd)
		if first == 0 || slices.Contains(c.Trunk().FullBackups, c.FullBackups[0]) {
			c.Needs = lineage.neededFor(slices.Concat(c.FullBackups, c.Logs))
			return c, nil
		}
	}
}
