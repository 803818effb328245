package wal

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// replayReadBytes is the read size of Replay. It is small, as a point-in-time search stops early.
var replayReadBytes = mark.NewThreshold("wal.replayReadBytes", 256, 32<<10)

// ReadIdentity returns the WAL's identity, and the incarnation and term at the start of its newest
// segment. It returns port.ErrNotExist if there is no WAL.
func ReadIdentity(d port.Disk) (id Identity, incarnation, term uint64, err error) {
	segments, _, err := listSegments(d)
	if err != nil {
		return id, 0, 0, err
	}
	if len(segments) == 0 {
		return id, 0, 0, fmt.Errorf("wal: %w", port.ErrNotExist)
	}
	h, _, err := peekHeader(d, nil, segments[len(segments)-1])
	if err != nil {
		return id, 0, 0, err
	}
	return h.id, h.incarnation, h.state.term, nil
}

// Replay calls visit for each entry after an index, oldest first, including entries that a restart
// no longer needs. It changes nothing, and buffers only entries that the WAL does not yet show as
// committed. It visits these too, at the end, since they may have been acknowledged. The indexes
// have a gap where a snapshot replaced part of the log. Replay stops at an error from visit, and
// returns it. It fails with ErrGone if the WAL starts later. It may run concurrently with writes.
func Replay(d port.Disk, after uint64, visit func(*raftpb.Entry) error) error {
	return replayAfter(d, after, LogEnd{}, true, visit)
}

// ReplayAfter is Replay for a stopped member, and a caller that knows of a committed entry, such as
// that of the newest snapshot. It omits an uncommitted tail that contradicts that entry.
func ReplayAfter(
	d port.Disk, after uint64, committed LogEnd, visit func(*raftpb.Entry) error,
) error {
	return replayAfter(d, after, committed, false, visit)
}

func replayAfter(
	d port.Disk, after uint64, committed LogEnd, concurrent bool, visit func(*raftpb.Entry) error,
) error {
	segments, _, err := listSegments(d)
	if err != nil {
		return err
	}
	first := -1
	for i := len(segments) - 1; i >= 0 && first < 0; i-- {
		h, _, err := peekHeader(d, nil, segments[i])
		if err != nil {
			return err
		}
		if h.state.last <= after {
			first = i
		}
	}
	if first < 0 {
		return fmt.Errorf("%w: entry %d", ErrGone, after+1)
	}
	re := &replay{disk: d, segments: segments[first:], readBytes: int64(replayReadBytes.Get()),
		concurrent: concurrent, emit: func(e *raftpb.Entry) error {
			if e.GetIndex() <= after {
				return nil
			}
			return visit(e)
		}}
	if err := re.run(); err != nil {
		return err
	}
	return errors.Join(re.emitUncommitted(committed), re.file.Close())
}

// emitUncommitted emits the uncommitted entries, unless the WAL has another term at the committed
// entry. In that case a leader had replaced them, and the WAL write that records this was lost, or
// was still due after the snapshot.
func (re *replay) emitUncommitted(committed LogEnd) error {
	mark := SnapshotMark{Index: committed.Index, Term: committed.Term}
	if mark.Term != 0 && mark.Index <= re.state.last && re.state.contradicts(&mark) {
		return nil
	}
	return re.emitEntries(math.MaxUint64)
}

// emitEntries emits the entries up to an index, and drops them.
func (re *replay) emitEntries(upTo uint64) error {
	if re.emit == nil {
		return nil
	}
	n := 0
	for ; n < len(re.entries) && re.entries[n].GetIndex() <= upTo; n++ {
		if err := re.emit(re.entries[n]); err != nil {
			return err
		}
	}
	if n > 0 {
		re.dropEntries(re.entries[n-1].GetIndex(), false)
	}
	return nil
}
