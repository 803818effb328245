package check

import (
	"math"
	"slices"

	"github.com/detcd/detcd/node/backup/archive"
)

// BecomeClone declares that the cluster now runs on copies of its disks, and that the original
// still owns a backup series.
func (c *Checks) BecomeClone(series string) { c.backups.foreign = series }

// descends reports whether a backup series is another, or has followed it in the Raft log.
func (c *Checks) descends(series, ancestor string) bool {
	for series != "" && series != ancestor {
		series = c.backups.follows[series]
	}
	return series != ""
}

// inherited returns the objects of a series and its predecessors. With cut, it omits those that a
// restore of the series does not use.
func (c *Checks) inherited(series string, cut bool) *archive.Catalog {
	all := &archive.Catalog{History: series}
	for upTo := uint64(math.MaxUint64); ; {
		own := c.catalog(series)
		for _, o := range slices.Concat(own.FullBackups, own.Logs) {
			if !cut || o.Index <= upTo {
				all.Add(o)
			}
		}
		var origin archive.Marker
		var inherited uint64
		for _, m := range c.backups.origins {
			if m.History != series {
				continue
			}
			if origin.CloseID == 0 {
				origin = m
			}
			inherited = max(inherited, m.Inherited)
		}
		if origin.Follows == "" {
			return all
		}
		series = origin.Follows
		upTo = min(upTo, inherited)
	}
}
