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

	host   *Host
	name   string
	chance *prng.Source

	names   []entry // as they are, sorted
	durable []entry // as they are after a loss of power, but for pending
	pending []change

	limit     int64 // bytes that all files may have; 0: no bound
	tight     bool  // the disk says that it has no room to spare
	syncFails int   // that many more syncs fail
	syncBytes int   // of which each is to write at least so much
	writeFail int   // that many more writes fail
	hurts     uint64
	epoch     uint32
	syncedAt  int64    // when a file was last synced
	reads     uint64   // so far
	syncs     uint64   // of files and of names, so far
	wrecks    []string // files that were removed with their defects
	astray    *astray  // the write that is to get lost; nil: none
}

type entry struct {
	name string
	ino  *inode
}

// change is one change of names that is not durable yet. A creation has no from, a removal no to.
type change struct {
	from, to string
	ino      *inode
}

// reopen closes the files that an earlier life had open.
func (d *Disk) reopen() { d.epoch = d.host.epoch }

func find(entries []entry, name string) (int, bool) {
	return sort.Find(len(entries), func(i int) int { return strings.Compare(name, entries[i].name) })
}

func put(entries []entry, name string, ino *inode) []entry {
	i, ok := find(entries, name)
	if ok {
		entries[i].ino = ino
		return entries
	}
	return slices.Insert(entries, i, entry{name, ino})
}

func drop(entries []entry, name string, ino *inode) []entry {
	if i, ok := find(entries, name); ok && entries[i].ino == ino {
		return slices.Delete(entries, i, i+1)
	}
	return entries
}

// Create makes a new file.
func (d *Disk) Create(name string, size int64) (port.File, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if _, taken := find(d.names, name); taken {
		return nil, fmt.Errorf("create %s: %w", name, port.ErrExist)
	}
	failure := d.step("create")
	if failure != nil {
		size = 0 // it has got its name, and nothing else
	}
	if !d.room(size) {
		d.hurts++
		d.host.w.Counts.DiskFull++
		return nil, fmt.Errorf("create %s: %w", name, port.ErrNoSpace)
	}
	ino := &inode{data: make([]byte, size)}
	if size > 0 {
		ino.sizes = append(ino.sizes, size)
	}
	d.names = put(d.names, name, ino)
	d.changed(change{to: name, ino: ino})
	if failure != nil {
		return nil, failure
	}
	return &handle{disk: d, epoch: d.host.epoch, name: name, ino: ino}, nil
}

// Open opens an existing file.
func (d *Disk) Open(name string) (port.File, error) {
	i, ok := find(d.names, name)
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
	i, ok := find(d.names, from)
	if !ok {
		return fmt.Errorf("rename %s: %w", from, port.ErrNotExist)
	}
	failure := d.step("rename")
	if from == to || failure == port.ErrNoSpace {
		return failure
	}
	ino := d.names[i].ino
	d.names = put(drop(d.names, from, ino), to, ino)
	d.changed(change{from: from, to: to, ino: ino})
	return failure
}

// Remove removes a file.
func (d *Disk) Remove(name string) error {
	i, ok := find(d.names, name)
	if !ok {
		return fmt.Errorf("remove %s: %w", name, port.ErrNotExist)
	}
	failure := d.step("remove")
	if failure == port.ErrNoSpace {
		return failure
	}
	ino := d.names[i].ino
	if len(ino.defects) > 0 {
		d.wrecks = append(d.wrecks, name)
	}
	d.names = drop(d.names, name, ino)
	d.changed(change{from: name, ino: ino})
	return failure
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
	if err := d.step("syncdir"); err != nil {
		return err
	}
	if d.failSync(0) {
		return fmt.Errorf("sync directory: %w", errIO)
	}
	d.syncs++
	d.durable = append(d.durable[:0], d.names...)
	d.pending = d.pending[:0]
	if d.host.w.told != nil {
		d.tell("syncs the names on its disk %s", d.name)
	}
	d.host.w.Note(DiskNames, d.host.id, 0, uint64(len(d.names)))
	return nil
}

// count counts an operation, and returns the error with which it is to fail.
func (d *Disk) count(op string) error {
	if d.Ops++; d.OnOp != nil {
		d.OnOp(op)
	}
	if d.ErrorRate > 0 && d.host.working() && d.chance.Permille(d.ErrorRate) {
		d.hurts++
		return fmt.Errorf("%s: %w", op, errIO)
	}
	if d.Ops != d.FailAt {
		return nil
	}
	return cmp.Or(d.FailErr, port.ErrNoSpace)
}

// step is count for an operation that is not done at all if the host dies in it.
func (d *Disk) step(op string) error {
	if d.host.step(op != "sync") {
		panic(died{})
	}
	return d.count(op)
}

func (d *Disk) changed(c change) {
	d.pending = append(d.pending, c)
	if d.host.w.told != nil {
		d.tell("%v", c)
	}
	d.host.w.Note(DiskNames, d.host.id, xxhash.Sum64String(c.from), xxhash.Sum64String(c.to))
}

// room says whether there is room for that many more bytes.
func (d *Disk) room(more int64) bool {
	if d.limit == 0 {
		return true
	}
	return d.Used()+more <= d.limit
}

// Tight has the disk say that it has no room to spare. What is needed fits all the same.
func (d *Disk) Tight(tight bool) { d.tight = tight }

// Room returns how many more bytes there is room for.
func (d *Disk) Room() (int64, error) {
	switch {
	case d.Spare < 0:
		return 0, errors.New("the disk can't tell how much room it has")
	case d.Spare > 0:
		return d.Spare, nil
	case d.tight:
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
func (d *Disk) Hurts() uint64 { return d.hurts }

// Fill leaves room for that many bytes more.
func (d *Disk) Fill(spare int64) {
	d.limit = max(1, d.Used()+spare)
	d.filled = true
}

// Drain removes the bound of Fill.
func (d *Disk) Drain() { d.limit = 0 }

// WasFilled reports whether Fill was ever called.
func (d *Disk) WasFilled() bool { return d.filled }

// FailSyncs has the next n syncs fail, FailWrites the next n writes.
func (d *Disk) FailSyncs(n int)  { d.syncFails, d.syncBytes = n, 0 }
func (d *Disk) FailWrites(n int) { d.writeFail = n }

// FailLargeSync has the next sync of a file fail that is to write more than one sector.
func (d *Disk) FailLargeSync() { d.syncFails, d.syncBytes = 1, 2*sectorBytes }

func (d *Disk) failSync(bytes int) bool {
	if d.syncFails == 0 || bytes < d.syncBytes {
		return false
	}
	d.syncFails--
	d.hurts++
	d.host.w.Counts.FailedSyncs++
	return true
}

// Corrupt flips bits of one byte of a file, durably, as a bad disk does. It says whether there is such a byte.
func (d *Disk) Corrupt(name string, off int64, flip byte) bool {
	i, ok := find(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) || flip == 0 {
		return false
	}
	d.names[i].ino.data[off] ^= flip
	return true
}

// losePower decides what of the unsynced remains.
func (d *Disk) losePower() {
	before := d.durable
	d.durable = nil
	names := append([]entry(nil), before...)
	keepAll, keepNone := d.chance.Permille(300), d.chance.Permille(300)
	for _, c := range d.pending {
		if kept := d.chance.Permille(500); !keepAll && (keepNone || !kept) {
			d.host.w.Counts.UndoneNames++
			if d.host.w.told != nil {
				d.tell("loses its power before a change of names is synced, and that is undone: %v", c)
			}
			continue
		}
		if c.from != "" {
			names = drop(names, c.from, c.ino)
		}
		if c.to != "" {
			names = put(names, c.to, c.ino)
		}
	}
	d.pending = d.pending[:0]
	d.names = names
	d.durable = append([]entry(nil), names...)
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
