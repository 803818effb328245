package watches_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/watches"
)

func TestLeftOut_IsWhatAWatchHadToTellAndDidNot(t *testing.T) {
	committedLog := NewCommittedLog(NewLog(Put("a", "1"), Put("b", "1"), Put("a", "2"), Delete("a"), Put("a", "3")), ApplyTime) // revisions 2 to 6
	watch := &Record{Request: &pb.WatchCreateRequest{Key: []byte("a"), Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}}}
	told := []*mvccpb.Event{committedLog.EventsSince(2)[0]}
	got := ""
	for _, e := range MissedEvents(committedLog, watch, 2, 5, told) {
		got += FormatMessage(e) + ";"
	}
	if got != "PUT a@4;" {
		t.Errorf("got %q", got)
	}
}
