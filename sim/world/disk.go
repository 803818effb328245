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
	"github.com/detcd/detcd/sim/prng"
)

// Disk is one directory on a host's disk, behind a page cache. Of what was written and not synced a loss of power keeps some and loses some, sector by
// sector. Of the changes of names since the last SyncDir it keeps some and undoes some, each by itself. A killed process loses nothing, but what it
// had not synced is still not durable.
type Disk struct {
	filled bool // see WasFilled

	// OnRead, unless nil, is told of each read of n bytes.
	OnRead func(file string, off, n int64)
	// Ops counts the operations that change or sync something. OnOp, unless nil, is told of each
	// before it is done: "create", "rename", "remove", "syncdir", "write" or "sync".
	Ops  int
	OnOp func(op string)
	// FailAt is the operation, by Ops, that fails with FailErr, which is port.ErrNoSpace if nil.
	// It may be done in part all the same.
	FailAt  int
	FailErr error
	// ErrorRate is how many of 1,000 such operations of a running member fail with an I/O error.
	ErrorRate int
	// Spare, unless 0, is what Room says, true or not. Negative: the disk can't tell.
	Spare int64

	host *Host
	name string
	rng  *prng.Source

	names   []dirEntry // as they are, sorted
	durable []dirEntry // as they are after a loss of power, but for pending
	pending []dirChange

	limit               int64 // bytes that all files may have; 0: no bound
	reportsFull         bool  // the disk says that it has no room to spare
	failingSyncs        int   // that many more syncs fail
	minFailingSyncBytes int   // of which each is to write at least so much
	failingWrites       int   // that many more writes fail
	injectedErrors      uint64
	epoch               uint32
	syncedAt            int64         // when a file was last synced
	reads               uint64        // so far
	syncs               uint64        // of files and of names, so far
	removedDamaged      []string      // files that were removed with their defects
	misdirect           *misdirection // the write that is to get lost; nil: none
}

type dirEntry struct {
	name string
	ino  *inode
}

// dirChange is one change of names that is not durable yet. A creation has no from, a removal no to.
type dirChange struct {
	from, to string
	ino      *inode
}

// reopen closes the files that an earlier life had open.
func (d *Disk) reopen() { d.epoch = d.host.epoch }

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

// Create makes a new file.
func (d *Disk) Create(name string, size int64) (port.File, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if _, exists := findEntry(d.names, name); exists {
		return nil, fmt.Errorf("create %s: %w", name, port.ErrExist)
	}
	injected := d.beginOp("create")
	if injected != nil {
		size = 0 // it has got its name, and nothing else
	}
	if !d.hasSpace(size) {
		d.injectedErrors++
		d.host.w.Counts.DiskFull++
		return nil, fmt.Errorf("create %s: %w", name, port.ErrNoSpace)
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
	return &handle{disk: d, epoch: d.host.epoch, name: name, ino: ino}, nil
}

// Open opens an existing file.
func (d *Disk) Open(name string) (port.File, error) {
	i, ok := findEntry(d.names, name)
	if !ok {
		return nil, fmt.Errorf("open %s: %w", name, port.ErrNotExist)
	}
	return &handle{disk: d, epoch: d.host.epoch, name: name, ino: d.names[i].ino}, nil
}

// Rename gives a file a new name.
func (d *Disk) Rename(from, to string) error {
	if err := checkName(to); err != nil {
		return err
	}
	i, ok := findEntry(d.names, from)
	if !ok {
		return fmt.Errorf("rename %s: %w", from, port.ErrNotExist)
	}
	injected := d.beginOp("rename")
	if from == to || injected == port.ErrNoSpace {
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
	injected := d.beginOp("remove")
	if injected == port.ErrNoSpace {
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
	names := make([]string, len(d.names))
	for i := range d.names {
		names[i] = d.names[i].name
	}
	return names, nil
}

// SyncDir makes all changes of names so far durable.
func (d *Disk) SyncDir() error {
	if err := d.beginOp("syncdir"); err != nil {
		return err
	}
	if d.injectSyncFailure(0) {
		return fmt.Errorf("sync directory: %w", errIO)
	}
	d.syncs++
	d.durable = append(d.durable[:0], d.names...)
	d.pending = d.pending[:0]
	if d.host.w.diskListener != nil {
		d.logf("syncs the names on its disk %s", d.name)
	}
	d.host.w.Note(DiskNames, d.host.id, 0, uint64(len(d.names)))
	return nil
}

// countOp counts an operation, and returns the error with which it is to fail.
func (d *Disk) countOp(op string) error {
	if d.Ops++; d.OnOp != nil {
		d.OnOp(op)
	}
	if d.ErrorRate > 0 && d.host.inLaneWork() && d.rng.Permille(d.ErrorRate) {
		d.injectedErrors++
		return fmt.Errorf("%s: %w", op, errIO)
	}
	if d.Ops != d.FailAt {
		return nil
	}
	return cmp.Or(d.FailErr, port.ErrNoSpace)
}

// beginOp is count for an operation that is not done at all if the host dies in it.
func (d *Disk) beginOp(op string) error {
	if d.host.countDownToCrash(op != "sync") {
		panic(crashPanic{})
	}
	return d.countOp(op)
}

func (d *Disk) recordChange(c dirChange) {
	d.pending = append(d.pending, c)
	if d.host.w.diskListener != nil {
		d.logf("%v", c)
	}
	d.host.w.Note(DiskNames, d.host.id, xxhash.Sum64String(c.from), xxhash.Sum64String(c.to))
}

// hasSpace says whether there is room for that many more bytes.
func (d *Disk) hasSpace(n int64) bool {
	if d.limit == 0 {
		return true
	}
	return d.Used()+n <= d.limit
}

// Tight has the disk say that it has no room to spare. What is needed fits all the same.
func (d *Disk) Tight(tight bool) { d.reportsFull = tight }

// Room returns how many more bytes there is room for.
func (d *Disk) Room() (int64, error) {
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

// Used returns the bytes that all files have together.
func (d *Disk) Used() int64 {
	var sum int64
	for i := range d.names {
		sum += int64(len(d.names[i].ino.data))
	}
	return sum
}

// Bounded says whether there is a bound on the room: Fill has set one.
func (d *Disk) Bounded() bool { return d.limit > 0 }

// Reads counts the reads of files.
func (d *Disk) Reads() uint64 { return d.reads }

// Syncs counts the syncs of files and of the directory that have succeeded.
func (d *Disk) Syncs() uint64 { return d.syncs }

// Hurts counts the operations that failed on demand: by Fill, FailSyncs or FailWrites.
func (d *Disk) Hurts() uint64 { return d.injectedErrors }

// Fill leaves room for that many bytes more.
func (d *Disk) Fill(free int64) {
	d.limit = max(1, d.Used()+free)
	d.filled = true
}

// Drain removes the bound of Fill.
func (d *Disk) Drain() { d.limit = 0 }

// WasFilled reports whether Fill was ever called.
func (d *Disk) WasFilled() bool { return d.filled }

// FailSyncs has the next n syncs fail, FailWrites the next n writes.
func (d *Disk) FailSyncs(n int)  { d.failingSyncs, d.minFailingSyncBytes = n, 0 }
func (d *Disk) FailWrites(n int) { d.failingWrites = n }

// FailLargeSync has the next sync of a file fail that is to write more than one sector.
func (d *Disk) FailLargeSync() { d.failingSyncs, d.minFailingSyncBytes = 1, 2*sectorBytes }

func (d *Disk) injectSyncFailure(bytes int) bool {
	if d.failingSyncs == 0 || bytes < d.minFailingSyncBytes {
		return false
	}
	d.failingSyncs--
	d.injectedErrors++
	d.host.w.Counts.FailedSyncs++
	return true
}

// Corrupt flips bits of one byte of a file, durably, as a bad disk does. It says whether there is such a byte.
func (d *Disk) Corrupt(name string, off int64, mask byte) bool {
	i, ok := findEntry(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) || mask == 0 {
		return false
	}
	d.names[i].ino.data[off] ^= mask
	return true
}

// losePower decides what of the unsynced remains.
func (d *Disk) losePower() {
	before := d.durable
	d.durable = nil
	names := append([]dirEntry(nil), before...)
	keepAll, keepNone := d.rng.Permille(300), d.rng.Permille(300)
	for _, c := range d.pending {
		if kept := d.rng.Permille(500); !keepAll && (keepNone || !kept) {
			d.host.w.Counts.UndoneNames++
			if d.host.w.diskListener != nil {
				d.logf("loses its power before a change of names is synced, and that is undone: %v", c)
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
