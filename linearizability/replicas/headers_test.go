package replicas_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/replicas"
)

func TestHeaders(t *testing.T) {
	const wrong = "headers are true"
	for _, c := range []struct {
		name     string
		cluster  uint64
		member   uint64 // says that it answers
		term     uint64
		revision int64
		kind     ResponseKind
		want     string
	}{
		{"as before", 7, 1, 3, 10, ResponseKind{SameProcess: true, NeedsLeader: true}, ""},
		{"later", 7, 1, 4, 11, ResponseKind{SameProcess: true, NeedsLeader: true}, ""},
		{"of another cluster", 8, 1, 3, 10, ResponseKind{SameProcess: true, NeedsLeader: true},
			wrong},
		{"of another member", 7, 2, 3, 10, ResponseKind{SameProcess: true, NeedsLeader: true},
			wrong},
		{"of a term that nobody has reached", 7, 1, 6, 10,
			ResponseKind{SameProcess: true, NeedsLeader: true}, wrong},
		{"of a former leader's term", 7, 1, 2, 10, ResponseKind{SameProcess: false, NeedsLeader: true}, wrong},
		{"of a former leader's term, which does not matter", 7, 1, 2, 10, ResponseKind{SameProcess: false, NeedsLeader: false}, ""},
		{"of a former term of the same run", 7, 1, 2, 10, ResponseKind{SameProcess: true, NeedsLeader: false}, wrong},
		{"of a former revision", 7, 1, 3, 9, ResponseKind{SameProcess: true, NeedsLeader: true},
			wrong},
		{"of no revision", 7, 1, 3, 0, ResponseKind{SameProcess: true, NeedsLeader: true}, wrong},
		{"of no revision, where none is told", 7, 1, 3, 0, ResponseKind{SameProcess: true, NoRevision: true}, ""},
		{"of a former revision, in a new run", 7, 1, 3, 9, ResponseKind{SameProcess: false, NeedsLeader: true}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := Headers{Cluster: 7}
			h.ObserveTerm(3, true)
			h.ObserveTerm(5, false)
			if v := h.Check(1, 1, &pb.ResponseHeader{ClusterId: 7, MemberId: 1, RaftTerm: 3, Revision: 10}, h.Floor(1, 1), ResponseKind{SameProcess: true, NeedsLeader: true}); v != nil {
				t.Fatal(v)
			}
			got := &pb.ResponseHeader{ClusterId: c.cluster, MemberId: c.member, RaftTerm: c.term, Revision: c.revision}
			logtest.WantViolation(t, h.Check(1, 1, got, h.Floor(1, 1), c.kind), c.want)
		})
	}
}
