package replicas_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/model"
	. "github.com/detcd/detcd/linearizability/replicas"
)

func TestCheckBackups(t *testing.T) {
	log := logtest.NewLog(logtest.Put("a", "1"), logtest.Put("a", "2"), &pb.LeaseGrantRequest{ID: 7, TTL: 60}, &pb.CompactionRequest{Revision: 3}, logtest.Put("b", "1"))
	// after is what a backup of after the first n entries is like.
	after := func(n int) *Backup {
		s := model.New()
		for _, a := range log[:n] {
			if _, err := s.Apply(a.Request); err != nil {
				t.Fatal(err)
			}
		}
		hash, err := s.HashKV(&pb.HashKVRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return &Backup{Index: log[n-1].Index, Revision: s.Revision(), CompactRevision: s.CompactRevision(), Hash: hash.GetHash(), Leases: s.Leases(), AuthRevision: 1}
	}
	const invariant = "what a backup restores is one state of the log"
	logtest.WantViolation(t, CheckBackups(log, []*Backup{after(1), after(3), after(3), after(5)}),
		"")
	for name, change := range map[string]func(*Backup){
		"an earlier entry":       func(b *Backup) { b.Index = log[1].Index },
		"a key less":             func(b *Backup) { b.Hash++ },
		"a lease less":           func(b *Backup) { b.Leases = nil },
		"nothing is compacted":   func(b *Backup) { b.CompactRevision = -1 },
		"an alarm":               func(b *Backup) { b.Alarms++ },
		"authentication is on":   func(b *Backup) { b.AuthEnabled = true },
		"another later revision": func(b *Backup) { b.Revision++ },
	} {
		b := after(5)
		change(b)
		t.Run(name, func(t *testing.T) { logtest.WantViolation(t, CheckBackups(log, []*Backup{b}), invariant) })
	}
}
