package requests_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/requests"
)

// Two clients write one after the other, and an old entry has no place for authors.
func TestCheckAuthors(t *testing.T) {
	log := NewLog(Put("old", "0"), Put("k", "1"), Put("k", "2"))
	log[1].Request.Header = &pb.RequestHeader{Username: "ann"}
	log[2].Request.Header = &pb.RequestHeader{Username: "bob"}
	committedLog := NewCommittedLog(log, ApplyTime)
	h := History{{Call: 510, Return: 700, Request: Put("k", "2"), Response: &pb.PutResponse{Header: &pb.ResponseHeader{Revision: 4}}, Outcome: Succeeded, Index: 6}}
	old := Author{Key: []byte("old"), Revision: 2}
	ann := Author{Key: []byte("k"), Revision: 3, Known: true, User: "ann", Time: 4 * Second}
	bob := Author{Key: []byte("k"), Revision: 4, Known: true, User: "bob", Time: 5*Second + Tenth}
	other := func(a Author, change func(*Author)) Author {
		change(&a)
		return a
	}
	const broken = "who has written it"
	for name, c := range map[string]struct {
		want string
		told []Author
	}{
		"all is right":               {"", []Author{old, ann, bob}},
		"of a neighbour":             {broken, []Author{ann, other(bob, func(a *Author) { a.User = "ann" })}},
		"known too early":            {broken, []Author{other(old, func(a *Author) { a.Known = true })}},
		"forgotten":                  {broken, []Author{other(ann, func(a *Author) { a.Known = false })}},
		"before the call":            {broken, []Author{other(bob, func(a *Author) { a.Time = 3 * Second })}},
		"after somebody has seen it": {broken, []Author{other(bob, func(a *Author) { a.Time = 7 * Second })}},
		"never written":              {broken, []Author{other(bob, func(a *Author) { a.Revision = 9 })}},
	} {
		t.Run(name, func(t *testing.T) {
			WantViolation(t, CheckAuthors(committedLog, h, c.told, func(index uint64) bool { return index > 4 }), c.want)
		})
	}
}
