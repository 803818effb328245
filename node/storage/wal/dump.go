package wal

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// Record describes one record for Dump.
type Record struct {
	File   string
	Offset int64
	Bytes  int64 // on disk
	Batch  uint64
	Last   bool // of its batch
	CRC    uint32
	Kind   string
	Text   string        // human-readable content
	Entry  *raftpb.Entry // nil for other kinds of record
}

// Summary is the result of Verify.
type Summary struct {
	Identity            Identity
	Segments            []string // segments that Open reads
	History             []string // older segments
	Incarnation         uint64
	Term, Vote, Commit  uint64
	Snapshot            SnapshotMark // zero if there is none
	FirstIndex, Entries uint64       // entries after the snapshot
	LastIndex, LastTerm uint64
	Batch               uint64   // number of the last complete batch
	Stop                Position // position of the next record
	TornBytes           int64    // bytes that Open would discard
}

// Position is a position in a WAL.
type Position struct {
	File   string
	Offset int64
}

// LogEnd identifies the last entry of a Raft log.
type LogEnd struct{ Index, Term uint64 }

// End returns the last entry's index and term.
func (s *Summary) End() LogEnd { return LogEnd{s.LastIndex, s.LastTerm} }

// After reports whether a log that ends at e is more up to date than one that ends at other, by
// Raft's rule. The most up-to-date log of a quorum has all committed entries. A longer log may not:
// its entries of an earlier term may have been uncommitted, and replaced.
func (e LogEnd) After(other LogEnd) bool {
	return e.Term > other.Term || e.Term == other.Term && e.Index > other.Index
}

// Dump calls visit for every valid record in order, including those of a torn batch. It stops at
// the first error from visit or from reading, and changes nothing.
func Dump(d port.Disk, visit func(Record) error) error {
	_, err := inspect(d, visit)
	return err
}

// Verify reads the WAL as Open does, but changes nothing and accepts any identity. It returns
// port.ErrNotExist if there is no WAL.
func Verify(d port.Disk) (*Summary, error) {
	return inspect(d, nil)
}

func inspect(d port.Disk, visit func(Record) error) (*Summary, error) {
	segments, _, err := listSegments(d)
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 {
		return nil, fmt.Errorf("wal: %w", port.ErrNotExist)
	}
	var old []segment
	if visit == nil {
		old, segments = splitHistory(d, nil, segments)
	}
	return (&replay{disk: d, visit: visit, segments: segments}).summary(old)
}

// summary replays the segments, and summarizes the result. old lists the earlier segments.
func (re *replay) summary(old []segment) (*Summary, error) {
	if err := re.run(); err != nil {
		return nil, err
	}
	if err := re.file.Close(); err != nil {
		return nil, fmt.Errorf("wal: close: %w", err)
	}
	s := &Summary{Identity: re.header.id, Incarnation: re.incarnation, Term: re.state.term, Vote: re.state.vote, Commit: re.state.commit,
		Snapshot: re.state.snapshot, Entries: uint64(len(re.entries)), LastIndex: re.state.last, LastTerm: re.state.lastTerm, Batch: re.batch, TornBytes: re.dirtyEnd - re.end}
	for i := range old {
		s.History = append(s.History, old[i].name())
	}
	for i := range re.segments {
		s.Segments = append(s.Segments, re.segments[i].name())
		s.Stop = Position{re.segments[i].name(), re.end}
	}
	if len(re.entries) > 0 {
		s.FirstIndex = re.entries[0].GetIndex()
	}
	return s, nil
}

func describe(file string, rec *record) Record {
	r := Record{File: file, Offset: rec.offset, Bytes: recordBytes(len(rec.payload)), Batch: rec.batch, Last: rec.flags&flagLast != 0, CRC: rec.crc}
	b := rec.payload
	switch rec.kind {
	case kindHeader:
		r.Kind = "header"
		if h, reason, err := parseHeader(b); err == nil && reason == "" {
			r.Text = fmt.Sprintf("cluster %x member %x segment %d incarnation %d term %d vote %x commit %d last %d/%d snapshot %d/%d", h.id.Cluster, h.id.Member,
				h.seq, h.incarnation, h.state.term, h.state.vote, h.state.commit, h.state.last, h.state.lastTerm, h.state.snapshot.Index, h.state.snapshot.Term)
		}
	case kindEntry:
		r.Kind = "entry"
		index, term, kind := order.Uint64(b), order.Uint64(b[8:]), raftpb.EntryType(rec.sub)
		r.Text = fmt.Sprintf("index %d term %d %v %d bytes", index, term, kind, len(b)-entryFixedBytes)
		r.Entry = &raftpb.Entry{Index: &index, Term: &term, Type: &kind, Data: b[entryFixedBytes:]}
	case kindSnapshot:
		r.Kind = "snapshot"
		r.Text = fmt.Sprintf("index %d term %d voids log %v", order.Uint64(b), order.Uint64(b[8:]), rec.sub&subReset != 0)
	case kindHardState:
		r.Kind = "hardstate"
		r.Text = fmt.Sprintf("term %d vote %x commit %d", order.Uint64(b), order.Uint64(b[8:]), order.Uint64(b[16:]))
	case kindStart:
		r.Kind = "start"
		r.Text = fmt.Sprintf("incarnation %d", order.Uint64(b))
	case kindSettled:
		r.Kind = "settled"
	}
	return r
}
