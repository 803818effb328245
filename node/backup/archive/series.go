package archive

import (
	"slices"

	"github.com/detcd/detcd/node/port"
)

// ListSeries returns the names of the backup series in a bucket, without listing all objects.
func ListSeries(b port.Bucket) (names []string, err error) {
	for after := ""; ; {
		found := ""
		err := b.List("", after, func(name string, _ int64) bool {
			if o, ok := Parse(name); ok {
				found = o.History
			}
			return found == ""
		})
		if err != nil || found == "" {
			return names, err
		}
		names = append(names, found)
		after = found + "/z" // sorts after every Kind
	}
}

// ListFrom returns the catalog of one backup series, starting with the last full backup of its
// Trunk at or before an entry, or else with the oldest one. Entry 0 lists everything.
//
// Skipping the older log also skips the delete markers that pruning leaves in a versioned bucket.
func ListFrom(b port.Bucket, history string, entry uint64) (c *Catalog, err error) {
	c = &Catalog{History: history}
	c.FullBackups, err = ListObjects(b, history, FullBackup, 0, matchAll)
	if err != nil {
		return nil, err
	}
	c.EtcdSnapshots, err = ListObjects(b, history, Etcd, 0, matchAll)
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
		c.Logs, err = ListObjects(b, history, Log, from, matchAll)
		if err != nil {
			return nil, err
		}
		slices.SortStableFunc(c.Logs, compareByEnd)
		if first == 0 || slices.Contains(c.Trunk().FullBackups, c.FullBackups[0]) {
			return c, nil
		}
	}
}
