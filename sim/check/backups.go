package check

import (
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// backups is what the checks know of the bucket. Its maps are looked up, never ranged.
type backups struct {
	// catalogs are what this run has shipped, by history.
	catalogs map[string]*archive.Catalog
	// owners say which of the run's clusters has written each history: it is another one after
	// all members but one were given up.
	owners map[string]uint64
}

func (c *Checks) listenToBucket() {
	if c.Bucket == nil {
		return
	}
	c.backups = backups{map[string]*archive.Catalog{}, map[string]uint64{}}
	c.Bucket.Changed = c.bucketChanged
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.Backup.Bucket = guardedBucket{ports.Backup.Bucket, c, p.Seat, c.Counts.LastOnes}
	})
}

// Restorable is the last entry of a history that can be restored; 0: none can.
func (c *Checks) Restorable(history string) (index uint64) {
	for _, s := range c.catalog(history).Spans() {
		index = s.To.Index
	}
	return index
}

// offers says whether an entry of a history can be restored, or could be until it was pruned.
func (c *Checks) offers(history string, index uint64) bool {
	spans := c.catalog(history).Spans()
	return slices.ContainsFunc(spans, func(s archive.Span) bool {
		return index <= s.To.Index && (index >= s.From.Index || c.beginsOutdated(s))
	})
}

func (c *Checks) catalog(history string) *archive.Catalog {
	if c.backups.catalogs[history] == nil {
		c.backups.catalogs[history] = &archive.Catalog{History: history}
	}
	return c.backups.catalogs[history]
}

// beginsOutdated reports whether all before a span is older than what is to be kept, by any
// member's clock. Any of its bases proves that: the first may be dated far ahead.
func (c *Checks) beginsOutdated(s archive.Span) bool {
	keep := c.Setup.Node.BackupKeep
	limit := c.LatestDate().Add(time.Millisecond - keep)
	bases := s.Bases[:1]
	if c.WrongClocks {
		bases = s.Bases
	}
	return keep > 0 && slices.ContainsFunc(bases, func(o archive.Object) bool {
		return o.Time().Before(limit)
	})
}

// noted sees a note of shipping that is committed. By it members let go of the log, and say that
// all is well.
func (c *Checks) noted(n *statemachine.ShipNote) {
	if n != nil && n.Shipped > 0 && !c.offers(n.History, n.Shipped) {
		c.Failf("what counts as shipped can be restored", "%v, but the bucket offers %v", n,
			c.catalog(n.History).Spans())
	}
}

func (c *Checks) bucketChanged(name string, stored int64, gone bool) {
	o, ours := archive.Parse(name)
	if !ours {
		c.Failf("each moment that is offered restores", "no tool knows the object %s", name)
		return
	}
	of := c.catalog(o.History)
	if !gone {
		o.Stored = stored
		of.Add(o)
		c.Counts.Shipped++
		return
	}
	before := of.Spans()
	*of = *of.Without(o)
	c.Counts.Pruned++
	after := of.Spans()
	for i, was := range before {
		stays := func(s archive.Span) bool {
			return s.To.Index >= was.To.Index &&
				(s.From.Index <= was.From.Index || c.beginsOutdated(s))
		}
		if !slices.ContainsFunc(after, stays) {
			c.Failf("pruning keeps what a kept moment needs", "without %s the span %d, from %v to %v, "+
				"is no longer there; %v are kept", name, i+1, was.From, was.To, c.Setup.Node.BackupKeep)
		}
	}
}

// guardedBucket is the bucket as one life of a member has it.
type guardedBucket struct {
	port.Bucket
	checks  *Checks
	seat    *cluster.Seat
	cluster uint64
}

func (g guardedBucket) Put(name string, write func(io.Writer) error) (int64, error) {
	g.touches(name)
	return g.Bucket.Put(name, write)
}

func (g guardedBucket) Remove(name string) error {
	g.touches(name)
	return g.Bucket.Remove(name)
}

func (g guardedBucket) touches(name string) {
	o, _ := archive.Parse(name)
	owners := g.checks.backups.owners
	if _, known := owners[o.History]; !known {
		there := false // then it is of the run before this one
		_ = g.Bucket.List(o.History+"/", "", func(string, int64) bool { there = true; return false })
		if !there {
			owners[o.History] = g.cluster
		}
	}
	if owner, known := owners[o.History]; !known || owner != g.cluster {
		g.checks.Failf("a cluster leaves the backups of others alone", "%s touches %s", g.seat, name)
	}
}
