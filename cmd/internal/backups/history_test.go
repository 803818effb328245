package backups

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Auto-compaction by revision leads to this after each restore or recovery.
func TestHistory_CompactedAtASkippedRevision(t *testing.T) {
	m := statemachine.New()
	apply := func(gap logentry.Gap, request *pb.InternalRaftRequest) {
		index, _ := m.Applied()
		batch := logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1},
			[]*pb.InternalRaftRequest{request})
		batch.Gap = gap
		m.Apply(index+1, 2, batch, false)
	}
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}
	apply(logentry.Gap{}, put)
	m.ScheduleGap(0)
	apply(logentry.Gap{Last: 2, Next: 100}, put)
	apply(logentry.Gap{}, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 50}})
	state := State{view: m.Publish()}

	h, err := state.History(HistoryQuery{Key: "k"})
	var revisions []int64
	for _, e := range h.Events {
		revisions = append(revisions, e.Kv.ModRevision)
	}
	if err != nil || !slices.Equal(revisions, []int64{2, 101}) {
		t.Errorf("the history has the revisions %v: %v", revisions, err)
	}
	if oldest, newest := state.Revisions(); oldest != 100 || newest != 101 {
		t.Errorf("the state has the revisions %d to %d", oldest, newest)
	}
}
