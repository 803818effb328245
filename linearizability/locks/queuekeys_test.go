package locks_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	. "github.com/detcd/detcd/linearizability/observed"

	"github.com/detcd/detcd/linearizability/leases"
	. "github.com/detcd/detcd/linearizability/locks"
	. "github.com/detcd/detcd/linearizability/logtest"
)

func TestAPlaceIsKept(t *testing.T) {
	const kept = "a place is kept"
	for _, c := range []struct {
		name   string
		change func(s *lockStory)
		want   string
	}{
		{"deleted before its holder gives it up", func(s *lockStory) { s.b.Until = 125 * Tenth }, kept},
		{"ended with its lease", func(s *lockStory) {
			s.b.Until, s.entries[7].Request = 125*Tenth, &pb.LeaseRevokeRequest{ID: 0xb}
		}, ""},
		{"deleted for an answer of another time", func(s *lockStory) {
			again := *s.b // the same lease had the lock before, and gave it up
			s.b.Until, again.Call, again.Return, again.Until = 125*Tenth, 100, 300, 40*Tenth
			s.more = append(s.more, &again)
		}, "a lock is granted in turn"}, // there was none then
		{"the wait has failed", func(s *lockStory) { s.b.Outcome = Unknown }, ""},

		{"told that it had gone, as it had", func(s *lockStory) {
			s.b.Outcome, s.b.Return, s.entries[7].Request = Rejected, 1210, &pb.LeaseRevokeRequest{ID: 0xb}
		}, ""},
		{"told that it had gone, and nobody had given it up", func(s *lockStory) { s.b.Outcome, s.b.Return = Rejected, 1210 }, kept},
		{"told that it had gone, before it had", func(s *lockStory) { s.b.Outcome, s.b.Return = Rejected, 1190 }, kept},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newLockStory()
			c.change(s)
			WantViolation(t, s.check(), c.want)
		})
	}
}

func TestAQueueMovesOnInFaultFreeTimes(t *testing.T) {
	const on, back = "a lock is handed on", "a place is given back"
	for _, c := range []struct {
		name   string
		change func(s *lockStory)
		want   string
	}{
		{"it does", func(*lockStory) {}, ""},
		{"the second is told too late", func(s *lockStory) { s.b.EndedAt, s.b.From = 96*Tenth, 96*Tenth }, on},
		{"the second is never told", func(s *lockStory) { s.b.Outcome, s.b.EndedAt = Unknown, leases.Forever }, on},
		{"the second waits no longer", func(s *lockStory) { s.b.Outcome, s.b.EndedAt = Unknown, 82*Tenth }, ""},
		{"the second has given up, and its key stays", func(s *lockStory) { s.b.Outcome, s.b.EndedAt = Unknown, 55*Tenth }, back},
		{"the first has given up, and its key stays", func(s *lockStory) { s.a.Until = 60 * Tenth }, back},
		{"the first has not given up", func(s *lockStory) { s.a.Until = leases.Forever }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newLockStory()
			s.a.SentAt, s.a.EndedAt, s.b.SentAt, s.b.EndedAt = 35*Tenth, 45*Tenth, 45*Tenth,
				85*Tenth
			c.change(s)
			log, when := NewTimedLog(s.entries...)
			WantViolation(t, CheckLatency(NewCommittedLog(log, when), []*Record{s.a, s.b}, FaultFreePeriod{From: 30 * Tenth, To: 150 * Tenth, MaxLatency: 15 * Tenth}), c.want)
		})
	}
}
