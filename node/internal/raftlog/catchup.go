package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// catchUps bring the entries that followers lag behind by back from the log's segments, where memory has them no more. Raft does the
// sending, as always: it probes where the logs part, keeps messages under way and moves on with the answers. It only finds that the
// storage has nothing for it at times; then a reader fetches what comes next, off the turns, and raft is asked to look again.
type catchUps struct {
	env *core.Env
	core.NopTask
	raft    *core.RawNode // is asked to look again
	entries *entries
	writer  *Log
	// readers are those of the followers that lag, in the order of their ids.
	readers []*pastReader
	// missed: raft wanted entries that are not in memory and were not read yet.
	missed bool
	// begun counts the followers that were found to lag behind what is in memory, since this member was opened.
	begun uint64
}

// CatchUpTask returns the task that reads old entries for lagging followers.
func (w *Log) CatchUpTask() core.Applier { return &w.catchUps }

// CatchUps returns how many followers are being caught up from the WAL, and how many ever were.
func (w *Log) CatchUps() (active int, total uint64) {
	return len(w.catchUps.readers), w.catchUps.begun
}

var markSeveralLag = mark.Rare("two followers are sent old entries of the log at a time")

// AfterApply reads on for the followers that lag.
func (c *catchUps) AfterApply(uint64) {
	if c.env.Role() != core.Leader || c.env.Stopping() {
		c.readers, c.missed = nil, false
		return
	}
	if !c.missed && len(c.readers) == 0 {
		return
	}
	c.missed = false
	var readers []*pastReader
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == c.env.ID() || pr.State == tracker.StateSnapshot || pr.Next <= c.entries.floor || pr.Next > c.entries.base.index {
			return
		}
		r := c.reader(port.MemberID(id))
		if r == nil {
			if !pr.RecentActive {
				return
			}
			r = &pastReader{to: port.MemberID(id), reader: wal.NewEntryReader(c.writer.log), next: pr.Next}
			c.begun++
			c.writer.ports.Observer.CatchingUp(r.to, false)
			c.env.Log(port.Info, "catching up a follower from the WAL", "to", r.to, "from-index", pr.Next, "last-index", c.entries.last())
		}
		r.move(&pr, c.entries.floor)
		readers = append(readers, r)
	})
	markSeveralLag.HitIf(len(readers) > 1)
	c.readers = readers
	for _, r := range readers {
		c.readOn(r)
	}
}

// past implements entries.past.
func (c *catchUps) past(lo, hi, maxSize uint64) []*raftpb.Entry {
	for _, r := range c.readers {
		if first := r.next - uint64(len(r.entries)); first <= lo && lo < r.next {
			return firstOf(r.entries[lo-first:min(hi, r.next)-first], maxSize)
		}
	}
	c.missed = true
	return nil
}

// reader returns the reader for a follower, nil if it has none.
func (c *catchUps) reader(to port.MemberID) *pastReader {
	for _, r := range c.readers {
		if r.to == to {
			return r
		}
	}
	return nil
}

var markReadForNobody = mark.New("old entries are read back for a follower that does not want them any more")

// readOn has a lane read more, if there is room for it.
func (c *catchUps) readOn(r *pastReader) {
	window := int64(c.env.Config().Limits.ReadAheadChunks * c.env.Config().ChunkBytes)
	if r.reading || r.next > c.entries.base.index || r.bytes > window/2 {
		return
	}
	r.reading = true
	lo, last, limit := r.next, c.entries.base.index, int64(c.env.Config().Limits.ReadBackChunks*c.env.Config().ChunkBytes)
	reader, known := r.reader, slices.Clone(c.entries.terms)
	var es []*raftpb.Entry
	var err error
	c.writer.ports.HistoryLane.Run(func() { es, err = reader.Read(lo, last, limit, known.of) }, func() {
		r.reading = false
		if c.env.Err() != nil || c.reader(r.to) != r || r.next != lo {
			markReadForNobody.Hit()
			return
		}
		if err != nil {
			c.lose(r, err)
			return
		}
		for _, e := range es {
			r.bytes += EntryBytes(e)
		}
		r.entries, r.next = append(r.entries, es...), lo+uint64(len(es))
		c.nudge(r.to)
	})
}

var markPastLost = mark.Rare("old entries can't be read back: the follower gets a snapshot")

// lose gives up an entry that can't be had from the segments, and all before it. A follower that wants them gets a snapshot. What comes
// after may be there for others: those who are further on, and those whom a snapshot is on its way to.
func (c *catchUps) lose(r *pastReader, err error) {
	markPastLost.Hit()
	c.entries.forget(c.writer.log.Spans()[0].Before)
	c.entries.forget(r.next)
	c.env.Log(port.Warn, "failed to read entries from the WAL; a follower that needs them receives a "+
		"snapshot instead",
		"to", r.to, "from-index", r.next, "error", err)
}

// nudge has raft look again whether there is something to send to a follower. To raft it looks like the answer to a heartbeat, which it
// is told only of a follower that it has heard of lately.
func (c *catchUps) nudge(to port.MemberID) {
	for {
		before, ok := c.sendable(to)
		if !ok {
			return
		}
		c.raft.StepLocal(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(to)), To: new(uint64(c.env.ID()))})
		if after, _ := c.sendable(to); after == before {
			return
		}
	}
}

// sendable returns the index of the entry to send to a follower next, if it is past what is in memory, read, and may be sent now.
func (c *catchUps) sendable(to port.MemberID) (next uint64, ok bool) {
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == to {
			r := c.reader(to)
			next, ok = pr.Next, pr.RecentActive && !pr.IsPaused() && r != nil && pr.Next < r.next && pr.Next+uint64(len(r.entries)) >= r.next
		}
	})
	return next, ok
}

// pastReader reads ahead of what one follower is sent.
type pastReader struct {
	to     port.MemberID
	reader *wal.EntryReader // touched by the lane only
	// entries are those read that the follower is not known to have. What was sent stays until it is acknowledged: so the window bounds
	// what is under way to the follower, and raft can go back.
	entries []*raftpb.Entry
	bytes   int64
	next    uint64 // index of the entry to read next
	reading bool
}

var markReaderMoved = mark.New("raft goes elsewhere in the log while old entries are read back for a follower")

// move drops what the follower has, and goes elsewhere when raft does.
func (r *pastReader) move(pr *tracker.Progress, floor uint64) {
	from := max(pr.Match, floor) + 1 // what is given up is not read again
	if pr.State == tracker.StateProbe {
		from = pr.Next
	}
	if first := r.next - uint64(len(r.entries)); from < first || from > r.next {
		markReaderMoved.Hit()
		r.entries, r.bytes, r.next = nil, 0, from
		return
	}
	n := 0
	for n < len(r.entries) && r.entries[n].GetIndex() < from {
		r.bytes -= EntryBytes(r.entries[n])
		n++
	}
	r.entries = r.entries[n:]
}
