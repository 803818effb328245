package check

import (
	"cmp"

	"github.com/detcd/detcd/node/core"
)

// sendQueue estimates how long entries wait in a leader's log before they can be sent. Production's
// in-flight limits are too high for that. But with a drawn limit of one entry, and slow messages, a
// leader may append faster than it can send. Each entry then waits for all earlier ones.
type sendQueue struct {
	writtenAt map[uint64]int64 // when a leader last began to write each entry; never iterated
	sizes     []int            // of the committed entries' data, from index 1 on
}

// recordWrite records that a leader begins to write the entries in [first, last].
func (q *sendQueue) recordWrite(first, last uint64, now int64) {
	for i := first; i <= last; i++ {
		q.writtenAt[i] = now
	}
}

// waitTime returns the time from a leader's write of an entry until enough earlier entries were
// committed for the in-flight limits to admit it. appliedAt is when the leader applied each. It
// assumes the fewest possible messages, so the result is a lower bound.
func (q *sendQueue) waitTime(l *core.Limits, e core.LogEntry, appliedAt map[uint64]int64) int64 {
	perMessage := cmp.Or(l.AppendBytes, 1<<20)
	maxMessages, maxBytes := cmp.Or(l.AppendsInFlight, 2048), cmp.Or(l.AppendsInFlightBytes, 32<<20)
	written, known := q.writtenAt[e.Index]
	if !known {
		return 0
	}
	// messagesAhead and bytesAhead cover the messages before the one that has this entry.
	messagesAhead, inMessage, bytesAhead := 0, len(e.Data), 0
	for i := e.Index - 1; i > 0 && appliedAt[i] > written; i-- {
		size := q.sizes[i-1]
		inMessage += size
		if inMessage > perMessage {
			messagesAhead, inMessage = messagesAhead+1, size
		}
		if messagesAhead > 0 {
			bytesAhead += size
		}
		if messagesAhead >= maxMessages || bytesAhead >= maxBytes {
			return appliedAt[i] - written
		}
	}
	return 0
}
