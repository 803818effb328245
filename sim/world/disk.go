package world

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world/prng"
)

// Disk is one directory on a host's disk, behind a page cache. A power loss keeps or loses each
// unsynced sector, and each directory change since the last SyncDir, independently. A killed
// process loses nothing, but its unsynced writes are still not durable.
type Disk struct {
	filled bool // see WasFilled

	// OnRead, if not nil, is called for each read of n bytes.
	OnRead func(file string, off, n int64)
	// Ops counts the mutating and syncing operations. OnOp, if not nil, is called before each, with
	// "create", "rename", "remove", "syncdir", "write" or "sync".
	Ops  int
	OnOp func(op string)
	// FailAt is the value of Ops at which an operation fails with FailErr (default
	// port.ErrNoSpace). The operation may still take partial effect.
	FailAt  int
	FailErr error
	// ErrorRate is the permille of a running member's operations that fail with an I/O error.
	ErrorRate int
	// FailSite, if not nil, decides whether an operation in a lane's job fails with an I/O error.
	FailSite func(Site) bool
	// Spare, if not 0, overrides the result of FreeSpace. If it is negative, FreeSpace fails.
	Spare int64

	host *Host
	name string
	rng  *prng.Source

	handles []*handle  // those that the running process has not closed
	names   []dirEntry // current entries, sorted
	durable []dirEntry // entries as of the last SyncDir
	pending []dirChange

	limit               int64 // capacity in bytes; 0 means unlimited
	reportsFull         bool  // FreeSpace returns 0
	failingSyncs        int   // number of syncs still to fail
	minFailingSyncBytes int   // smaller syncs do not fail
	failingWrites       int   // number of writes still to fail
	injectedErrors      uint64
	epoch               uint32
	syncedAt            int64 // time of the last file sync
	reads               uint64
	syncs               uint64        // of files and of the directory
	failedReads         []string      // see ReadFailed
	removedDamaged      []string      // files that had defects when removed
	misdirect           *misdirection // the pending misdirected write, or nil
}

type dirEntry struct {
	name string
	ino  *inode
}

// dirChange is a directory change that is not durable yet. A creation has no from, and a removal no
// to.
type dirChange struct {
	from, to string
	ino      *inode
}

// reopen invalidates the files that an earlier process had open.
func (d *Disk) reopen() {
	d.epoch = d.host.epoch
	d.handles = nil
	d.failedReads = nil
}

func findEntry(entries []dirEntry, name string) (int, bool) {
	return sort.Find(len(entries), func(i int) int { return strings.Compare(name, entries[i].name) })
}

func putEntry(entries []dirEntry, name string, ino *inode) []dirEntry {
	i, ok := findEntry(entries, name)
	if ok {
		entries[i].ino = ino
		return entries
	}
	return slices.Insert(entries, i, dirEntry{name, ino})
}

func removeEntry(entries []dirEntry, name string, ino *inode) []dirEntry {
	if i, ok := findEntry(entries, name); ok && entries[i].ino == ino {
		return slices.Delete(entries, i, i+1)
	}
	return entries
}

// Create creates a new file.
func (d *Disk) Create(name string, size int64) (port.File, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if _, exists := findEntry(d.names, name); exists {
		return nil, fmt.Errorf("create %s: %w", name, port.ErrExist)
	}
	injected := d.beginOp("create", name)
	if d.hasNoEffect(injected) {
		return nil, injected
	}
	if injected != nil {
		size = 0 // a failed create leaves an empty file
	}
	if !d.hasSpace(size) {
		d.host.w.Counts.DiskFull++
		return nil, d.fail("create", name, port.ErrNoSpace)
	}
	ino := &inode{data: make([]byte, size)}
	if size > 0 {
		ino.sizes = append(ino.sizes, size)
	}
	d.names = putEntry(d.names, name, ino)
	d.recordChange(dirChange{to: name, ino: ino})
	if injected != nil {
		return nil, injected
	}
	return d.open(name, ino), nil
}

// Open opens an existing file.
func (d *Disk) Open(name string) (port.File, error) {
	i, ok := findEntry(d.names, name)
	if !ok {
		return nil, fmt.Errorf("open %s: %w", name, port.ErrNotExist)
	}
	if err := d.failAtSite("open", name); err != nil {
		return nil, err
	}
	return d.open(name, d.names[i].ino), nil
}

// Rename renames a file.
func (d *Disk) Rename(from, to string) error {
	if err := checkName(to); err != nil {
		return err
	}
	i, ok := findEntry(d.names, from)
	if !ok {
		return fmt.Errorf("rename %s: %w", from, port.ErrNotExist)
	}
	injected := d.beginOp("rename", to)
	if from == to || injected == port.ErrNoSpace || d.hasNoEffect(injected) {
		return injected
	}
	ino := d.names[i].ino
	d.names = putEntry(removeEntry(d.names, from, ino), to, ino)
	d.recordChange(dirChange{from: from, to: to, ino: ino})
	return injected
}

// Remove removes a file.
func (d *Disk) Remove(name string) error {
	i, ok := findEntry(d.names, name)
	if !ok {
		return fmt.Errorf("remove %s: %w", name, port.ErrNotExist)
	}
	injected := d.beginOp("remove", name)
	if injected == port.ErrNoSpace || d.hasNoEffect(injected) {
		return injected
	}
	ino := d.names[i].ino
	if len(ino.defects) > 0 {
		d.removedDamaged = append(d.removedDamaged, name)
	}
	d.names = removeEntry(d.names, name, ino)
	d.recordChange(dirChange{from: name, ino: ino})
	return injected
}

// List returns the names of all files, sorted.
func (d *Disk) List() ([]string, error) {
	if err := d.failAtSite("list", ""); err != nil {
		return nil, err
	}
	names := make([]string, len(d.names))
	for i := range d.names {
		names[i] = d.names[i].name
	}
	return names, nil
}

// SyncDir makes all directory changes durable.
func (d *Disk) SyncDir() error {
	injected := d.beginOp("syncdir", "")
	if injected != nil && (d.hasNoEffect(injected) || d.Ops == d.FailAt) {
		return injected
	}
	if d.injectSyncFailure(0) {
		return d.fail("syncdir", "", errIO)
	}
	d.syncs++
	d.durable = append(d.durable[:0], d.names...)
	d.pending = d.pending[:0]
	if d.host.w.diskListener != nil {
		d.logf("syncs the directory %s", d.name)
	}
	d.host.w.Note(DiskNames, d.host.id, 0, uint64(len(d.names)))
	return injected
}

// hasNoEffect draws whether an operation that fails with a random I/O error leaves no trace.
func (d *Disk) hasNoEffect(injected error) bool {
	_, random := injected.(*siteError)
	return random && d.rng.Permille(500)
}

// countOp counts an operation, and returns its injected error, if any.
func (d *Disk) countOp(op, name string) error {
	d.Ops++
	if d.OnOp != nil {
		d.OnOp(op)
	}
	if d.ErrorRate > 0 && d.host.inLaneWork() && d.rng.Permille(d.ErrorRate) {
		return d.fail(op, name, errIO)
	}
	if d.Ops != d.FailAt {
		return d.failAtSite(op, name)
	}
	return cmp.Or(d.FailErr, port.ErrNoSpace)
}

// beginOp is countOp for an operation that has no effect if the host crashes in it.
func (d *Disk) beginOp(op, name string) error {
	if d.host.countDownToCrash(op != "sync") {
		panic(crashPanic{})
	}
	return d.countOp(op, name)
}

func (d *Disk) recordChange(c dirChange) {
	d.pending = append(d.pending, c)
	if d.host.w.diskListener != nil {
		d.logf("%v", c)
	}
	d.host.w.Note(DiskNames, d.host.id, xxhash.Sum64String(c.from), xxhash.Sum64String(c.to))
}

// hasSpace reports whether n more bytes fit.
func (d *Disk) hasSpace(n int64) bool {
	if d.limit == 0 {
		return true
	}
	return d.Used()+n <= d.limit
}

// Tight makes FreeSpace report no free space. Writes still succeed.
func (d *Disk) Tight(tight bool) { d.reportsFull = tight }

// FreeSpace returns the free space in bytes.
func (d *Disk) FreeSpace() (int64, error) {
	switch {
	case d.Spare < 0:
		return 0, errors.New("the disk can't tell how much room it has")
	case d.Spare > 0:
		return d.Spare, nil
	case d.reportsFull:
		return 0, nil
	case d.limit == 0:
		return math.MaxInt64, nil
	}
	return max(0, d.limit-d.Used()), nil
}

// Used returns the total size of all files.
func (d *Disk) Used() int64 {
	var sum int64
	for i := range d.names {
		sum += int64(len(d.names[i].ino.data))
	}
	return sum
}

// Bounded reports whether Fill has limited the capacity.
func (d *Disk) Bounded() bool { return d.limit > 0 }

// Reads returns the number of file reads.
func (d *Disk) Reads() uint64 { return d.reads }

// Syncs returns the number of successful file and directory syncs.
func (d *Disk) Syncs() uint64 { return d.syncs }

// InjectedErrors returns the number of errors injected by Fill, FailSyncs, FailWrites, ErrorRate
// and FailSite.
func (d *Disk) InjectedErrors() uint64 { return d.injectedErrors }

// Fill limits the capacity, leaving free bytes available.
func (d *Disk) Fill(free int64) {
	d.limit = max(1, d.Used()+free)
	d.filled = true
}

// Drain removes the limit set by Fill.
func (d *Disk) Drain() { d.limit = 0 }

// WasFilled reports whether Fill was ever called.
func (d *Disk) WasFilled() bool { return d.filled }

// FailSyncs makes the next n syncs fail, and FailWrites the next n writes.
func (d *Disk) FailSyncs(n int) {
	d.failingSyncs = n
	d.minFailingSyncBytes = 0
}
func (d *Disk) FailWrites(n int) { d.failingWrites = n }

// FailLargeSync fails the next file sync that covers more than one sector.
func (d *Disk) FailLargeSync() {
	d.failingSyncs = 1
	d.minFailingSyncBytes = 2 * sectorBytes
}

func (d *Disk) injectSyncFailure(bytes int) bool {
	if d.failingSyncs == 0 || bytes < d.minFailingSyncBytes {
		return false
	}
	d.failingSyncs--
	d.host.w.Counts.FailedSyncs++
	return true
}

// Corrupt durably flips bits of one byte of a file. It reports whether it changed a byte.
func (d *Disk) Corrupt(name string, off int64, mask byte) bool {
	i, ok := findEntry(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) || mask == 0 {
		return false
	}
	d.names[i].ino.data[off] ^= mask
	return true
}

// losePower decides which unsynced changes survive.
func (d *Disk) losePower() {
	before := d.durable
	d.durable = nil
	names := append([]dirEntry(nil), before...)
	keepAll, keepNone := d.rng.Permille(300), d.rng.Permille(300)
	for _, c := range d.pending {
		if kept := d.rng.Permille(500); !keepAll && (keepNone || !kept) {
			d.host.w.Counts.UndoneNames++
			if d.host.w.diskListener != nil {
				d.logf("loses power, which undoes an unsynced directory change: %v", c)
			}
			continue
		}
		if c.from != "" {
			names = removeEntry(names, c.from, c.ino)
		}
		if c.to != "" {
			names = putEntry(names, c.to, c.ino)
		}
	}
	d.pending = d.pending[:0]
	d.names = names
	d.durable = append([]dirEntry(nil), names...)
	for i := range d.names {
		d.names[i].ino.losePower(d)
	}
}

func checkName(name string) error {
	if name == "" || strings.ContainsAny(name, `/\`) || name == "." || name == ".." {
		return fmt.Errorf("%q is no plain file name", name)
	}
	return nil
}
