package storage

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/transfer"
	"github.com/detcd/detcd/node/wal"
)

// What the log on the disk keeps beyond what a restart needs, for followers that lag: as much as the state takes in a snapshot, since up
// to there it is cheaper to send than the state; and whatever is wanted by someone who is being brought level just now.

const (
	// retainEntriesTimes is how many times the usual bytes the entries may take that Config.CatchUpEntries asks to keep. It and the next are ratios of
	// what Config bounds, and so no options.
	retainEntriesTimes = 4
	// retainPinnedTimes is how many times the usual bytes are kept for those who are being brought level. It is far more than is ever written
	// while a state is transferred, unless nothing can bring the follower level; and the room on the disk bounds it too.
	retainPinnedTimes = 64
	// AwaitedTicks is for how many ticks a follower is waited for that does not come on: as long as for one that is sent a snapshot.
	AwaitedTicks = transfer.GiveUpTicks
)

// retention is how much of the log stays.
type retention struct {
	env *core.Env
	core.NopTask
	writer *raftlog.Log
	past   *past
	// awaited returns the indexes of the snapshots after which followers will want the log.
	awaited func() []uint64
	// unshipped returns the index after which the log is wanted for the backups; 0: it is not.
	unshipped func() uint64
	followers []follower // as of the last look at the log; none unless this member leads
	releasing bool       // segments of the log are being removed
	// spare has the log keep nothing for followers that may miss something some time, but once: see Member.Tidy. pending says that the snapshot for that is still to come.
	spare   bool
	pending func() bool
}

func (r *retention) Tick(port.Instant) { r.release() }

// retainBytes is what the log keeps for followers in any case. A snapshot on the disk only names the
// values that lie in files, and a follower is sent these, too.
func (r *retention) retainBytes() int64 {
	return max(r.env.Config().RetainBytes, r.writer.Snapshot().Bytes+r.env.Machine().ValuesInFiles())
}

var markReleaseWaits = mark.New("more of the log can go while segments are being removed")

// release lets go of the oldest part of the log that nobody should need. It looks once a tick, and when a snapshot is new.
func (r *retention) release() {
	r.noteReleased()
	r.tendFollowers()
	keep := r.keepAfter()
	spans := r.writer.Segments()
	n := spansBefore(spans, keep)
	if n == 0 || r.releasing {
		markReleaseWaits.HitIf(n > 0)
		r.spare = r.spare && (n > 0 || r.pending())
		return
	}
	r.writer.Compact(spans[n].Before)
	r.spare = r.spare && r.pending()
	if keep = min(keep, r.past.keepAfter()); spansBefore(spans, keep) == 0 {
		return // followers don't need it, but whoever winds the state back does
	}
	r.remove("remove old WAL segments", keep)
}

// remove removes the segments that hold no entry after an index, one at a time: what is to be written meanwhile does not wait for all of them.
func (r *retention) remove(what string, index uint64) {
	r.releasing = true
	r.writer.ReleaseOldest(what, index, func(more bool) {
		if r.releasing = false; more && !r.writer.Closing() {
			r.remove(what, index)
		}
	})
}

// spansBefore returns how many segments hold no entry after an index.
func spansBefore(spans []wal.Span, index uint64) (n int) {
	for n+1 < len(spans) && spans[n+1].Before <= index {
		n++
	}
	return n
}

var markKeptForFollower = mark.New("the log is kept for a follower that is being brought level")

// drop lets go of the log up to an index now, whoever may want it: what is there is damaged. The newest snapshot must hold it all.
func (r *retention) drop(index uint64) {
	if r.releasing {
		return
	}
	r.writer.Compact(index)
	r.remove("remove damaged WAL segments", index)
}

// keepAfter returns the index after which all entries are kept.
func (r *retention) keepAfter() uint64 {
	usual := r.retainBytes()
	needed := min(r.writer.Snapshot().Index, r.backupsAfter(usual))
	if r.spare {
		return min(r.wantedAfter(), needed)
	}
	keep := r.beginsBefore(usual)
	if wanted := r.writer.DurableIndex() - min(r.writer.DurableIndex(), r.env.Config().CatchUpEntries); wanted < keep {
		keep = max(wanted, r.beginsBefore(retainEntriesTimes*usual))
	}
	if wanted := r.wantedAfter(); wanted < keep {
		markKeptForFollower.Hit()
		keep = max(wanted, r.beginsBefore(retainPinnedTimes*usual))
	}
	return min(keep, needed)
}

// backupsAfter returns the index after which the log is kept for the backups. A bucket that is away
// must not fill the disk: beyond some times the usual bytes, the backups get a gap.
func (r *retention) backupsAfter(usual int64) uint64 {
	wanted := r.unshipped()
	if wanted == 0 || wanted < r.beginsBefore(retainEntriesTimes*usual) {
		return math.MaxUint64
	}
	return wanted
}

// beginsBefore returns the index after which the log's full segments hold that many bytes, or a little more; 0 if all hold less.
func (r *retention) beginsBefore(bytes int64) uint64 {
	spans := r.writer.Segments()
	for n := len(spans) - 1; n >= 0; n-- {
		if bytes <= 0 {
			return spans[n].Before
		}
		if n > 0 {
			bytes -= spans[n-1].Bytes
		}
	}
	return 0
}

// wantedAfter returns the index after which the log is wanted by followers that are being brought level, with a snapshot or from the log: where
// it grows faster than they come on, they would else be too far behind again in the end, and so for ever.
func (r *retention) wantedAfter() uint64 {
	least := uint64(math.MaxUint64)
	for _, index := range r.awaited() {
		least = min(least, index)
	}
	for _, f := range r.followers {
		// One that does not come on is not waited for.
		if r.env.Now().Sub(f.since) < AwaitedTicks*r.env.Config().TickInterval {
			least = min(least, f.match)
		}
	}
	return least
}

// follower is how far a follower's log is known to be this leader's, and since when it is no further. What is on its way to it does not
// count: that may get lost.
type follower struct {
	id    port.MemberID
	match uint64
	since port.Instant
}

// tendFollowers notes how the followers come on. One that is level counts as coming on.
func (r *retention) tendFollowers() {
	if r.env.Role() != core.Leader {
		r.followers = nil
		return
	}
	followers := make([]follower, 0, len(r.followers))
	r.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == r.env.ID() || pr.State == tracker.StateSnapshot {
			return
		}
		f := follower{id: port.MemberID(id), match: pr.Match, since: r.env.Now()}
		for _, old := range r.followers {
			if old.id == f.id && old.match == f.match && f.match < r.writer.DurableIndex() {
				f.since = old.since
			}
		}
		followers = append(followers, f)
	})
	r.followers = followers
}

// noteReleased learns which segments the log has given up of itself, for want of room.
func (r *retention) noteReleased() { r.writer.Compact(r.writer.Segments()[0].Before) }

// makeRoom has the log give up what only followers may want, until its disk has so much room.
func (r *retention) makeRoom(bytes int64) {
	r.writer.MakeRoom(bytes, r.noteReleased)
}
