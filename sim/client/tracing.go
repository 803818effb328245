package client

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

const invariantTrace = "an entry carries the trace ID of one of its traced requests"

// traces gives puts a trace ID, as netio/apiserver does for sampled calls, and finds it in the Raft
// log.
type traces struct {
	rng *prng.Source
	// Neither map is iterated. byIndex omits entries whose format has no trace IDs.
	issued  map[logentry.TraceID]bool
	byIndex map[uint64]logentry.TraceID
}

// newTraces returns nil except in half of the runs of the kind "clients".
func newTraces(cl *Clients) *traces {
	rng := prng.New(cl.Setup.Seed, "traces")
	if cl.Setup.Kind != setup.KindClients || rng.Permille(500) {
		return nil
	}
	t := &traces{rng: rng, issued: map[logentry.TraceID]bool{},
		byIndex: map[uint64]logentry.TraceID{}}
	cl.On.Committed.Add(func(_ *cluster.Process, e core.LogEntry) {
		if logentry.Needs(e.Data) >= format.ProposalHeaders {
			t.byIndex[e.Index] = logentry.TraceOf(e.Data)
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
	var id logentry.TraceID
	binary.BigEndian.PutUint64(id[:8], t.rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], t.rng.Uint64())
	t.issued[id] = true
	id.Attach(need.Request)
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
