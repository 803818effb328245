package check

import (
	"cmp"

	"github.com/detcd/detcd/node"
)

// sendQueue tell how long entries wait in a leader's log before they can be sent. In production they
// don't: more can be under way than a leader adds meanwhile. Where the drawn limits have one entry
// under way at a time, and messages are late, a leader may add entries faster than it can send
// them. Then each new one waits for all before it.
type sendQueue struct {
	writtenAt map[uint64]int64 // when a leader last began to write an entry; looked up, never ranged
	sizes     []int            // of the committed entries' data, from index 1 on
}

// recordWrite notes that a leader begins to write the entries from first to last.
func (q *sendQueue) recordWrite(first, last uint64, now int64) {
	for i := first; i <= last; i++ {
		q.writtenAt[i] = now
	}
}

// waitTime is the time from when a leader wrote an entry until the limits let it be sent: when so
// many of those before it were committed that the others leave room for it. led says when the
// leader applied each. All are taken to travel in as few messages as they can, so the entry has
// waited at least as long.
func (q *sendQueue) waitTime(l *node.Limits, e node.LogEntry, appliedAt map[uint64]int64) int64 {
	perMessage := cmp.Or(l.AppendBytes, 1<<20)
	maxMessages, maxBytes := cmp.Or(l.AppendsUnderWay, 2048), cmp.Or(l.AppendsUnderWayBytes, 32<<20)
	written, known := q.writtenAt[e.Index]
	if !known {
		return 0
	}
	before, inMessage, bytes := 0, len(e.Data), 0 // messages before the one that has this entry, and what they hold
	for i := e.Index - 1; i > 0 && appliedAt[i] > written; i-- {
		size := q.sizes[i-1]
		if inMessage += size; inMessage > perMessage {
			before, inMessage = before+1, size
		}
		if before > 0 {
			bytes += size
		}
		if before >= maxMessages || bytes >= maxBytes {
			return appliedAt[i] - written
		}
	}
	return 0
}
