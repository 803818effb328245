package wal

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
)

// Opened is a WAL that has been read, but not modified.
type Opened struct {
	disk    port.Disk
	id      Identity
	options Options
	replay  *replay
	history []segment // segments before the first replayed one
	temps   []string
}

// Read reads the WAL on the disk. It fails with a CorruptError, ErrIdentity, ErrFormat or an I/O
// error. Begin or Close must follow.
func Read(d port.Disk, id Identity, o Options) (*Opened, error) {
	if o.SegmentBytes <= 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.ReadBytes < 0 || o.ScanBytes < 0 || o.ScanBytes%8 != 0 {
		return nil, fmt.Errorf("wal: invalid ReadBytes %d or ScanBytes %d: neither may be "+
			"negative, and ScanBytes must be a multiple of 8", o.ReadBytes, o.ScanBytes)
	}
	if o.Watermark != nil && o.Watermark.Identity != id {
		return nil, fmt.Errorf("%w: %s belongs to cluster %x member %x, not cluster %x member %x", ErrIdentity, WatermarkName,
			o.Watermark.Identity.Cluster, o.Watermark.Identity.Member, id.Cluster, id.Member)
	}
	segments, temps, err := listSegments(d)
	if err != nil {
		return nil, err
	}
	old, needed := splitHistory(d, &id, segments)
	read := func(skipThrough uint64) (*replay, error) {
		re := &replay{
			disk: d, id: &id, segments: needed, watermark: o.Watermark, legacySize: min(o.SegmentBytes, legacySegmentBytes),
			readBytes: o.ReadBytes, scanBytes: o.ScanBytes, fits: o.Fits, skipThrough: skipThrough,
		}
		return re, re.run()
	}
	re, err := read(0)
	if re.fitsErr != nil {
		// Entries are kept until a snapshot mark covers them, so find the last mark first.
		if re, err = read(math.MaxUint64); err == nil {
			if err = re.file.Close(); err == nil {
				re, err = read(re.state.snapshot.Index)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return &Opened{disk: d, id: id, options: o, replay: re, history: old, temps: temps}, nil
}

// Recovered returns the WAL's contents, with the incarnation that Begin would start.
func (f *Opened) Recovered() *Recovered {
	re := f.replay
	incarnation := re.incarnation + 1
	r := re.recovered(incarnation, re.dirtyEnd-re.end)
	if r.Snapshot != nil {
		r.History = historyStart(append(slices.Clone(f.history), re.segments...), r.Snapshot)
	}
	return r
}

// Close releases the WAL without opening it for writing.
func (f *Opened) Close() error {
	if f.replay.file == nil {
		return nil
	}
	if err := f.replay.file.Close(); err != nil {
		return fmt.Errorf("wal: close: %w", err)
	}
	return nil
}

// Begin opens the WAL for writing, and creates the first segment if needed. On return, the
// recovered state and the new incarnation are durable. Opened must not be used afterwards.
func (f *Opened) Begin() (*Log, error) {
	re := f.replay
	l := &Log{disk: f.disk, id: f.id, minSegmentBytes: roundUp(space.MinSegment(f.options.SegmentBytes)), segments: append(f.history, re.segments...), state: re.state,
		incarnation: re.incarnation, file: re.file, offset: re.end, syncedEnd: re.end, chain: re.chain, batch: re.batch, syncedCRC: re.syncedCRC,
		readBytes: f.options.ReadBytes}
	l.segmentBytes.Store(f.options.SegmentBytes)
	for _, s := range l.segments {
		l.size = s.size // ends up as the last segment's size
		l.diskBytes.Add(s.size)
	}
	l.segmentCount.Store(int64(len(l.segments)))
	l.publishSpans()

	err := l.repair(re, f.temps)
	if err == nil {
		err = l.renameSegments()
	}
	if err == nil {
		err = l.startIncarnation()
	}
	if err != nil {
		if l.file != nil {
			_ = l.file.Close() // keep the first error
		}
		return nil, err
	}
	return l, nil
}

// Open combines Read and Begin. It opens or creates the WAL, and returns its contents.
func Open(d port.Disk, id Identity, o Options) (*Log, *Recovered, error) {
	f, err := Read(d, id, o)
	if err != nil {
		return nil, nil, err
	}
	l, err := f.Begin()
	if err != nil {
		return nil, nil, err
	}
	return l, f.Recovered(), nil
}

var (
	markTempLeft = mark.Rare("startup finds a temporary WAL segment left by a crash")
	markTornTail = mark.New("startup discards a torn WAL write")
)

// repair zeroes a torn tail, and syncs the replayed data. If the process was killed, some of that
// data may be in the page cache only.
func (l *Log) repair(re *replay, temps []string) error {
	for _, name := range temps {
		markTempLeft.Hit()
		if err := l.disk.Remove(name); err != nil {
			return fmt.Errorf("wal: remove %s: %w", name, err)
		}
	}
	if len(l.segments) == 0 {
		return nil
	}
	markTornTail.HitIf(re.dirtyEnd > re.end)
	if err := l.repairTail(re); err != nil {
		return err
	}
	// Sync before writing anything new. Otherwise a power loss could leave new records among
	// remnants of the tail, which looks like corruption.
	if err := l.file.Sync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", l.name(), err)
	}
	if err := l.disk.SyncDir(); err != nil {
		return fmt.Errorf("wal: sync directory: %w", err)
	}
	return nil
}

var markStartRotates = mark.Rare("startup finds the last WAL segment full")

// startIncarnation makes the next incarnation durable, in a new segment if the last is full or
// there is none.
func (l *Log) startIncarnation() error {
	size := recordBytes(startBytes)
	if len(l.segments) == 0 || l.offset+size > l.size {
		markStartRotates.HitIf(len(l.segments) > 0)
		return l.rotate(0, l.incarnation+1)
	}
	l.incarnation++
	l.enc.reset(l.seq(), l.offset, l.chain, l.batch+1)
	l.enc.start(l.incarnation)
	return l.writeAndSync()
}

func (re *replay) recovered(incarnation uint64, tornBytes int64) *Recovered {
	r := &Recovered{Entries: re.entries, Incarnation: incarnation, CutBytes: tornBytes}
	if tornBytes > 0 {
		r.CutAt = Position{re.segments[re.current].name(), re.end}
	}
	s := &re.state
	if s.hasHardState {
		term, vote, commit := s.term, s.vote, s.commit
		r.HardState = &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}
	}
	if s.hasSnapshot {
		r.Snapshot = &SnapshotMark{Index: s.snapshot.Index, Term: s.snapshot.Term, ConfState: append([]byte(nil), s.snapshot.ConfState...)}
	}
	r.Empty = r.HardState == nil && r.Snapshot == nil && s.last == 0
	r.None = len(re.segments) == 0
	return r
}
