package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// catchUpTask reads entries from the WAL for followers that are behind the entries in
// memory. Raft still does the replication: it probes, limits the messages in flight and tracks
// progress. If Raft asks for entries that are not read yet, the storage returns none. A worker then
// reads them, and Raft is prompted to ask again.
type catchUpTask struct {
	core.NopTask
	env          *core.Env
	raft         *core.RawNode
	entries      *entryStore
	log          *Log
	followerFull func(port.MemberID) bool // Hooks.FollowerFull
	// readers has an element for each lagging follower, sorted by id.
	readers []*followerReader
	// missed is set if Raft has asked for entries that are neither in memory nor read yet.
	missed bool
	// started counts the catch-ups since the member was opened.
	started uint64
}

// CatchUpTask returns the task that reads old entries for lagging followers.
func (l *Log) CatchUpTask() core.Applier { return &l.catchUps }

// CatchUps returns how many followers are being caught up from the WAL, and how many ever were.
func (l *Log) CatchUps() (active int, total uint64) {
	return len(l.catchUps.readers), l.catchUps.started
}

// Outrun returns for how long a follower has waited for one read after another, without getting
// closer to the entries in memory.
func (l *Log) Outrun(follower port.MemberID) time.Duration {
	r := l.catchUps.reader(follower)
	if r == nil {
		return 0
	}
	return time.Duration(r.outrunTicks) * l.catchUps.env.Config().TickInterval
}

// Tick implements core.Task.
func (c *catchUpTask) Tick(port.Instant) {
	for _, r := range c.readers {
		if r.reading {
			r.outrunTicks++
		}
	}
}

var markSeveralCatchUps = mark.Rare("several followers are caught up from the WAL at once")

// AfterApply implements core.Applier. It keeps a reader for each lagging follower, and starts their
// reads.
func (c *catchUpTask) AfterApply(uint64) {
	if c.env.Role() != core.Leader || c.env.Stopping() {
		c.readers = nil
		c.missed = false
		return
	}
	if !c.missed && len(c.readers) == 0 {
		return
	}
	c.missed = false
	var readers []*followerReader
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == c.env.ID() || pr.State == tracker.StateSnapshot ||
			!c.entries.serves(pr.Next) || pr.Next > c.entries.base.index {
			return
		}
		if c.followerFull(port.MemberID(id)) {
			return // its entries would be withheld, and read again at each heartbeat
		}
		r := c.reader(port.MemberID(id))
		if r == nil {
			if !pr.RecentActive {
				return
			}
			r = &followerReader{
				to:     port.MemberID(id),
				reader: wal.NewEntryReader(c.log.wal),
				next:   pr.Next,
			}
			c.started++
			c.log.ports.Observer.CatchingUp(r.to, false)
			c.env.Log(port.Info, "catching up a follower from the WAL",
				"to", r.to, "from-index", pr.Next, "last-index", c.entries.last())
		}
		r.seek(&pr, c.entries.floor)
		readers = append(readers, r)
	})
	markSeveralCatchUps.HitIf(len(readers) > 1)
	c.readers = readers
	for _, r := range readers {
		c.maybeRead(r)
	}
}

// buffered returns entries in [lo, hi) that are already read, up to maxSize bytes. If there are
// none, it records the miss for AfterApply.
func (c *catchUpTask) buffered(lo, hi, maxSize uint64) []*raftpb.Entry {
	for _, r := range c.readers {
		if first := r.next - uint64(len(r.entries)); first <= lo && lo < r.next {
			return limitSize(r.entries[lo-first:min(hi, r.next)-first], maxSize)
		}
	}
	c.missed = true
	return nil
}

// reader returns a follower's reader, or nil.
func (c *catchUpTask) reader(to port.MemberID) *followerReader {
	for _, r := range c.readers {
		if r.to == to {
			return r
		}
	}
	return nil
}

var markReadDiscarded = mark.New("entries read from the WAL are no longer needed by their follower")

// maybeRead starts the next read on a worker, if the buffer is at most half full.
func (c *catchUpTask) maybeRead(r *followerReader) {
	readAhead := int64(c.env.Config().Limits.ReadAheadChunks * c.env.Config().ChunkBytes)
	if r.reading {
		return
	}
	if r.next > c.entries.base.index || r.bytes > readAhead/2 {
		r.outrunTicks = 0 // the disk has kept up with the follower
		return
	}
	r.reading = true
	lo := r.next
	// The read overlaps the entries in memory, as writes evict the oldest of those meanwhile.
	last := max(c.entries.base.index, min(c.log.applied, c.log.synced))
	if r.outrunTicks == 0 || last-lo < r.backlog {
		r.backlog = last - lo
		r.outrunTicks = 0
	}
	limit := int64(c.env.Config().Limits.ReadBackChunks * c.env.Config().ChunkBytes)
	reader := r.reader
	terms := slices.Clone(c.entries.terms)
	var es []*raftpb.Entry
	var err error
	c.log.ports.HistoryLane.Run(func() {
		es, err = reader.Read(lo, last, limit, terms.of)
	}, func() {
		r.reading = false
		if c.env.Err() != nil || c.reader(r.to) != r || r.next != lo {
			markReadDiscarded.Hit()
			return
		}
		if err != nil {
			c.handleReadError(r, err)
			return
		}
		for _, e := range es {
			r.bytes += EntryBytes(e)
		}
		r.entries = append(r.entries, es...)
		r.next = lo + uint64(len(es))
		c.triggerSend(r.to)
	})
}

var markReadFailed = mark.Rare("a WAL read for a follower fails, so the follower gets a snapshot")

// handleReadError raises the floor past an unreadable entry. A follower that needs this entry or an
// earlier one gets a snapshot. Later entries stay available to followers that are further ahead, or
// are receiving a snapshot.
func (c *catchUpTask) handleReadError(r *followerReader, err error) {
	markReadFailed.Hit()
	c.entries.raiseFloor(c.log.wal.SegmentInfos()[0].Before)
	c.entries.raiseFloor(r.next)
	c.env.Log(port.Warn, "failed to read entries from the WAL; a follower that needs them "+
		"receives a snapshot instead", "to", r.to, "from-index", r.next, "error", err)
}

// triggerSend prompts Raft to send the entries that are now read, by stepping heartbeat responses
// from the follower. It does so only if the follower was recently active, so Raft is not misled
// about that.
func (c *catchUpTask) triggerSend(to port.MemberID) {
	for {
		before, ok := c.sendable(to)
		if !ok {
			return
		}
		c.raft.StepLocal(&raftpb.Message{
			Type: raftpb.MsgHeartbeatResp.Enum(),
			From: new(uint64(to)),
			To:   new(uint64(c.env.ID())),
		})
		if after, _ := c.sendable(to); after == before {
			return
		}
	}
}

// sendable returns a follower's next index, and whether that entry is in its reader's buffer and
// may be sent now.
func (c *catchUpTask) sendable(to port.MemberID) (next uint64, ok bool) {
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == to {
			r := c.reader(to)
			next = pr.Next
			ok = pr.RecentActive && !pr.IsPaused() && r != nil &&
				pr.Next < r.next && pr.Next+uint64(len(r.entries)) >= r.next
		}
	})
	return next, ok
}

// followerReader reads ahead in the WAL for one follower.
type followerReader struct {
	to     port.MemberID
	reader *wal.EntryReader // used only on the history lane
	// entries are read, and not yet acknowledged by the follower. Sent entries stay, so that Raft
	// can resend them. The read-ahead limit thus also bounds the bytes in flight.
	entries []*raftpb.Entry
	bytes   int64
	next    uint64 // index of the entry to read next
	reading bool
	// backlog is the fewest entries that were left to read since the reader last paused, and
	// outrunTicks for how long it has read since there were so few.
	backlog     uint64
	outrunTicks int
}

var markReaderMoved = mark.New("a follower's WAL reader restarts at another index")

// seek drops the entries that the follower has acknowledged. If Raft now needs entries outside the
// buffer, the reader restarts there.
func (r *followerReader) seek(pr *tracker.Progress, floor uint64) {
	from := max(pr.Match, floor) + 1 // entries up to the floor are not read again
	if pr.State == tracker.StateProbe {
		from = pr.Next
	}
	if first := r.next - uint64(len(r.entries)); from < first || from > r.next {
		markReaderMoved.Hit()
		r.entries = nil
		r.bytes = 0
		r.next = from
		return
	}
	n := 0
	for n < len(r.entries) && r.entries[n].GetIndex() < from {
		r.bytes -= EntryBytes(r.entries[n])
		n++
	}
	r.entries = r.entries[n:]
}
