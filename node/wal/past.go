package wal

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// replayReadBytes is how much of the past is read at once: whoever looks for one point in time stops there.
const replayReadBytes = 32 << 10

// Whose says whose log it is, and the incarnation and the term with which its newest segment begins. port.ErrNotExist: there is no log.
func Whose(d port.Disk) (id Identity, incarnation, term uint64, err error) {
	segments, _, err := listSegments(d)
	if err != nil {
		return id, 0, 0, err
	}
	if len(segments) == 0 {
		return id, 0, 0, fmt.Errorf("wal: %w", port.ErrNotExist)
	}
	newest := &segments[len(segments)-1]
	h, _, ok := peekHeader(d, nil, newest.seq)
	if !ok {
		return id, 0, 0, &CorruptError{File: newest.name(), Reason: "no intact segment header"}
	}
	return h.id, h.incarnation, h.state.term, nil
}

// Replay tells the entries of a log after an index, oldest first, also those that a restart does not need any more. It changes nothing, and needs no more memory than the entries
// of which the log does not yet say that they are committed. These come last: they may have been acknowledged all the same. Where a snapshot has taken the place of a part of the
// log, entries are missing: the next one told has a higher index than one more. An error of visit ends it, and is returned. It fails with ErrGone if the log begins later.
func Replay(d port.Disk, after uint64, visit func(*raftpb.Entry) error) error {
	return ReplayAfter(d, after, LogEnd{}, visit)
}

// ReplayAfter is Replay for a caller that knows of a committed entry, such as that of the newest
// snapshot. It omits an uncommitted tail that contradicts that entry.
func ReplayAfter(
	d port.Disk, after uint64, committed LogEnd, visit func(*raftpb.Entry) error,
) error {
	segments, _, err := listSegments(d)
	if err != nil {
		return err
	}
	first := -1
	for i := len(segments) - 1; i >= 0 && first < 0; i-- {
		h, _, ok := peekHeader(d, nil, segments[i].seq)
		if !ok {
			return &CorruptError{File: segments[i].name(), Reason: "no intact segment header"}
		}
		if h.state.last <= after {
			first = i
		}
	}
	if first < 0 {
		return fmt.Errorf("%w: entry %d", ErrGone, after+1)
	}
	p := &replay{disk: d, segments: segments[first:], readBytes: replayReadBytes, emit: func(e *raftpb.Entry) error {
		if e.GetIndex() <= after {
			return nil
		}
		return visit(e)
	}}
	if err := p.run(); err != nil {
		return err
	}
	return errors.Join(p.emitUncommitted(committed), p.file.Close())
}

// emitUncommitted tells the uncommitted entries, unless the log has another term at a committed entry.
// Then a leader had replaced them, and that write was lost, or had yet to follow its snapshot.
func (p *replay) emitUncommitted(committed LogEnd) error {
	mark := SnapshotMark{Index: committed.Index, Term: committed.Term}
	if mark.Term != 0 && mark.Index <= p.state.last && p.state.contradicts(&mark) {
		return nil
	}
	return p.emitEntries(math.MaxUint64)
}

// emitEntries tells the entries up to an index, and forgets them.
func (p *replay) emitEntries(upTo uint64) error {
	if p.emit == nil {
		return nil
	}
	n := 0
	for ; n < len(p.entries) && p.entries[n].GetIndex() <= upTo; n++ {
		if err := p.emit(p.entries[n]); err != nil {
			return err
		}
	}
	if n > 0 {
		p.dropEntries(p.entries[n-1].GetIndex(), false)
	}
	return nil
}
