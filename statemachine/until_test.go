package statemachine

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A state that ends within a batch has the same authors as one that has all of the batch.
func TestApplyUntil_KeepsAuthors(t *testing.T) {
	const writers = 4
	address := func(i int) string { return fmt.Sprint("10.0.0.", i) }
	batch := func(sequence uint64, from, to int) *logentry.Proposal {
		var puts []*pb.InternalRaftRequest
		for i := from; i < to; i++ {
			puts = append(puts, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Append(nil, i)}})
		}
		origin := logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: sequence}
		return logentry.NewNotedBatch(origin, puts, 1000, func(i int) string { return address(from + i) })
	}
	for last := 1; last < writers; last++ {
		m := New()
		m.setFormat(format.Authors)
		m.Apply(1, 1, batch(1, 0, 1), false)
		until := m.Revision() + int64(last)
		m.ApplyUntil(until, 2, 1, batch(2, 1, writers))
		if m.Revision() != until {
			t.Fatalf("it ends at revision %d, want %d", m.Revision(), until)
		}
		v := m.Publish()
		for i := range last + 1 {
			past, _, err := v.KeyHistory(inspect.HistoryQuery{Key: fmt.Append(nil, i), Limit: 10,
				Bytes: 1 << 20})
			if err != nil || len(past) != 1 {
				t.Fatalf("key %d has the versions %v, error %v", i, past, err)
			}
			if by := past[0].Author; by == nil || by.Address != address(i) {
				t.Errorf("until revision %d: key %d is by %+v, want %s", until, i, by, address(i))
			}
		}
	}
}
