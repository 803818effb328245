package check

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/logentry"
)

// backupState tracks the bucket. Its maps are never iterated.
type backupState struct {
	// catalogs lists this run's uploads, by backup series (archive.Catalog.History).
	catalogs map[string]*archive.Catalog
	// owners maps each backup series to the cluster that wrote it. Recovery from quorum loss starts
	// a new cluster.
	owners map[string]uint64
	// noted has the entries of each series that committed notes have called restorable or uploaded.
	noted map[string][]uint64
	// orphans are the objects whose last upload has failed. They may still arrive.
	orphans map[string]bool
	// origins has the marker of each series that continues another.
	origins []archive.Marker
	// follows maps a series to the one that it has replaced in the Raft log.
	follows map[string]string
	// foreign is the series of the cluster that this one is a clone of, or empty.
	foreign string
	// skips has each time that a leader gave up entries which its WAL lacked.
	skips []skippedLog
}

func (c *Checks) addBucketChecks() {
	if c.Bucket == nil {
		return
	}
	c.backups = backupState{catalogs: map[string]*archive.Catalog{}, owners: map[string]uint64{},
		noted: map[string][]uint64{}, orphans: map[string]bool{},
		follows: map[string]string{}}
	c.Bucket.Changed = c.handleBucketChange
	c.On.Logged.Add(c.checkSkippedLog)
	c.On.TurnEnded.Add(c.checkBacklog)
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.Backup.Bucket = checkedBucket{ports.Backup.Bucket, c, p, c.Counts.LastMemberRecoveries}
	})
}

// Restorable returns the last restorable entry of a backup series, or 0.
func (c *Checks) Restorable(history string) (index uint64) {
	for _, s := range c.inherited(history, true).Intervals() {
		index = s.To.Index
	}
	return index
}

// LastBackedUp returns the last entry up to index that has counted as backed up in a series, or 0.
// Until there is one, each leader begins with a full backup of its own.
func (c *Checks) LastBackedUp(history string, index uint64) (last uint64) {
	for _, noted := range c.backups.noted[history] {
		if noted <= index {
			last = max(last, noted)
		}
	}
	return last
}

// Orphaned reports whether an object is in the bucket although its uploader saw a failure. No
// leader need continue it.
func (c *Checks) Orphaned(o archive.Object) bool { return c.backups.orphans[o.Name()] }

// isRestorable reports whether an entry of a backup series can be restored, or could until it was
// pruned.
func (c *Checks) isRestorable(history string, index uint64) bool {
	spans := c.inherited(history, true).Intervals()
	return slices.ContainsFunc(spans, func(s archive.RestorableInterval) bool {
		return index <= s.To.Index && (index >= s.From.Index || c.StartsBeforeRetention(s))
	})
}

func (c *Checks) catalog(history string) *archive.Catalog {
	if c.backups.catalogs[history] == nil {
		c.backups.catalogs[history] = &archive.Catalog{History: history}
	}
	return c.backups.catalogs[history]
}

// StartsBeforeRetention reports whether everything before a restorable interval is past retention,
// by any member's clock. Any of the interval's full backups proves that, as the first may be dated
// far ahead.
func (c *Checks) StartsBeforeRetention(s archive.RestorableInterval) bool {
	retention := c.Setup.Node.BackupKeep
	limit := c.LatestDate().Add(time.Millisecond - retention)
	bases := s.FullBackups[:1]
	if c.WrongClocks {
		bases = s.FullBackups
	}
	return retention > 0 && slices.ContainsFunc(bases, func(o archive.Object) bool {
		return o.Time().Before(limit)
	})
}

// checkBackupNote checks a committed record of an upload. Members rely on it to truncate the log,
// and to report healthy backups.
func (c *Checks) checkBackupNote(n *logentry.BackupNote) {
	if n != nil && n.Follows != "" {
		c.backups.follows[n.History] = n.Follows
		c.backups.noted[n.History] = slices.Clone(c.backups.noted[n.Follows])
	}
	if n == nil || n.Uploaded == 0 {
		return
	}
	// An entry that the predecessor has recorded is there, even before the marker is uploaded.
	inherited := slices.Contains(c.backups.noted[c.backups.follows[n.History]], n.Uploaded)
	c.backups.noted[n.History] = append(c.backups.noted[n.History],
		n.Uploaded, max(n.Uploaded, n.Uploads.Last))
	if !inherited && !c.isRestorable(n.History, n.Uploaded) {
		c.Failf("what counts as backed up can be restored", "%v, but the bucket offers %v", n,
			c.inherited(n.History, true).Intervals())
	}
}

func (c *Checks) handleBucketChange(name string, storedBytes int64, removed bool) {
	if m, ok := archive.ParseMarker(name); ok {
		if m.Follows != "" && !removed {
			c.backups.origins = append(c.backups.origins, m)
		}
		return
	}
	o, ok := archive.Parse(name)
	if !ok {
		c.Failf("each moment that is offered restores", "the object %s has an unknown name", name)
		return
	}
	catalog := c.catalog(o.History)
	if !removed {
		if o.Kind == archive.FullBackup && !c.WrongClocks && o.UnixMs <= c.UnixMs[o.Index] {
			c.Failf("each moment that is offered restores",
				"%s has a write of its own millisecond, which a restore to that time must exclude", name)
		}
		o.Stored = storedBytes
		catalog.Add(o)
		c.Counts.Uploaded++
		return
	}
	// The leader that prunes may be that of the series, or of any successor.
	views := []*archive.Catalog{c.inherited(o.History, false)}
	for _, m := range c.backups.origins {
		if c.descends(m.History, o.History) {
			views = append(views, c.inherited(m.History, false))
		}
	}
	*catalog = *catalog.Without(o)
	c.Counts.Pruned++
	var invariant, reason string
	for _, view := range views {
		invariant, reason = c.judgePruning(view, o)
		if invariant == "" {
			return
		}
	}
	c.Failf(invariant, "without %s, %s", name, reason)
}

// judgePruning returns the invariant that an object's removal violates, if any.
func (c *Checks) judgePruning(catalog *archive.Catalog, o archive.Object) (invariant, why string) {
	rest := catalog.Without(o)
	sameState := func(a, b archive.Object) bool { return a.Index == b.Index }
	left := len(slices.CompactFunc(slices.Clone(rest.FullBackups), sameState))
	if o.Kind == archive.FullBackup && left < 3 {
		return "pruning keeps three full backups", fmt.Sprintf("%d are left", left)
	}
	after := rest.Intervals()
	for i, old := range catalog.Intervals() {
		covers := func(s archive.RestorableInterval) bool {
			return s.To.Index >= old.To.Index &&
				(s.From.Index <= old.From.Index || c.StartsBeforeRetention(s))
		}
		if !slices.ContainsFunc(after, covers) {
			return "pruning keeps what a kept moment needs", fmt.Sprintf("the span %d, from %v to "+
				"%v, is no longer there; %v are kept", i+1, old.From, old.To, c.Setup.Node.BackupKeep)
		}
	}
	return "", ""
}

// checkedBucket checks one process's writes to the bucket.
type checkedBucket struct {
	port.Bucket
	checks        *Checks
	process       *cluster.Process
	clusterNumber uint64
}

func (b checkedBucket) Put(name string, write func(io.Writer) error) (int64, error) {
	b.checkOwner(name)
	if o, _ := archive.Parse(name); o.Kind == archive.Log {
		write = recordingWALReads(b.process, write)
	}
	stored, err := b.Bucket.Put(name, write)
	b.checks.backups.orphans[name] = err != nil
	return stored, err
}

func (b checkedBucket) Remove(name string) error {
	b.checkOwner(name)
	return b.Bucket.Remove(name)
}

func (b checkedBucket) checkOwner(name string) {
	history, _, _ := strings.Cut(name, "/")
	if history == b.checks.backups.foreign {
		b.checks.Failf("a clone never writes to the original's series", "%s modifies %s",
			b.process.Replica, name)
	}
	owners := b.checks.backups.owners
	if _, known := owners[history]; !known {
		exists := false // if so, it belongs to the preceding run
		_ = b.Bucket.List(history+"/", "", func(string, int64) bool { exists = true; return false })
		if !exists {
			owners[history] = b.clusterNumber
		}
	}
	if owner, known := owners[history]; !known || owner != b.clusterNumber {
		b.checks.Failf("a cluster leaves the backups of others alone", "%s modifies %s",
			b.process.Replica, name)
	}
}
