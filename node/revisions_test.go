package node

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// What a revision is recent by lies back for five minutes, once the member runs for so long.
func TestLately_IsOfSomeMinutesAgo(t *testing.T) {
	m := statemachine.New()
	env := core.NewOwner(core.Config{}, nil, nil, false, nil)
	env.SetMachine(m)
	l := revisionSampler{env: &env.Env}
	var revisions []int64 // of each second
	for second := range 1000 {
		l.Tick(port.Instant(0).Add(time.Duration(second) * time.Second))
		revisions = append(revisions, m.Revision())
		back := l.oldest.For
		if want := time.Duration(min(second/10*10, 300)) * time.Second; back != want {
			t.Fatalf("after %d seconds it is of %v ago, want %v", second, back, want)
		}
		if was := revisions[second/10*10-int(back.Seconds())]; l.oldest.Revision != was {
			t.Fatalf("after %d seconds it is revision %d; %v ago that was %d", second, l.oldest.Revision, back, was)
		}
		index, _ := m.Applied()
		m.Apply(index+1, 1, logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1},
			[]*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte("k")}}}), false)
	}
}
