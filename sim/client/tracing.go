package client

import (
	"encoding/binary"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

const invariantTrace = "an entry carries the trace ID of one of its traced requests"

// traces gives puts a trace ID, as netio/door does for sampled calls, and finds it in the Raft log.
type traces struct {
	rng *prng.Source
	// Neither map is iterated. byIndex omits entries whose format has no trace IDs.
	issued  map[statemachine.TraceID]bool
	byIndex map[uint64]statemachine.TraceID
}

// newTraces returns nil except in half of the runs of the kind "clients".
func newTraces(cl *Clients) *traces {
	rng := prng.New(cl.Setup.Seed, "traces")
	if cl.Setup.Kind != setup.KindClients || rng.Permille(500) {
		return nil
	}
	t := &traces{rng: rng, issued: map[statemachine.TraceID]bool{},
		byIndex: map[uint64]statemachine.TraceID{}}
	cl.On.Committed.Add(func(_ *cluster.Process, e node.LogEntry) {
		if statemachine.Needs(e.Data) >= format.Envelopes {
			t.byIndex[e.Index] = statemachine.TraceOf(e.Data)
		}
	})
	return t
}

// sample may add a trace ID to a proposal, and reports whether it has.
func (t *traces) sample(need call.Need) bool {
	isPut := need.Kind == call.Propose && need.Request.GetPut() != nil
	if t == nil || !isPut || t.rng.Permille(500) {
		return false
	}
	var id statemachine.TraceID
	binary.BigEndian.PutUint64(id[:8], t.rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], t.rng.Uint64())
	t.issued[id] = true
	id.Note(need.Request)
	return true
}

// checkTrace checks the entry that has applied the call's request, or nothing if index is 0.
func (l *Link) checkTrace(index uint64) {
	if t := l.conn.Run.traces; l.traced {
		if id, known := t.byIndex[index]; known && !t.issued[id] {
			l.runtime.fail(l, invariantTrace, "its entry %d has the trace ID %v", index, id)
		}
	}
}
