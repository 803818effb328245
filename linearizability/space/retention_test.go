package space_test

import (
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/space"
)

// written is a log with a put in each second from 1 on, and with compactions; those with a revision below zero were asked for by a client.
func written(seconds int64, compactions map[int64]int64) *observed.CommittedLog {
	var entries []logtest.Entry
	for s := int64(1); s <= seconds; s++ {
		entries = append(entries, logtest.At(10*s, logtest.Put("a", "")))
		if to := compactions[s]; to != 0 {
			entries = append(entries, logtest.At(10*s+5, &pb.CompactionRequest{Revision: max(to, -to)}))
		}
	}
	log, when := logtest.NewTimedLog(entries...)
	for i := range log {
		if c := log[i].Request.GetCompaction(); c != nil && compactions[int64(log[i].Index/10)] > 0 {
			log[i].Request.Header = &pb.RequestHeader{AuthRevision: math.MaxUint64}
		}
	}
	return observed.NewCommittedLog(log, when)
}

// Revision s+1 is made in second s.
func TestHistory_ByTime(t *testing.T) {
	h := Retention{Time: 10 * logtest.Second, Interval: 3600 * logtest.Second, Slack: logtest.Second, Tenures: []leases.Tenure{{To: 20 * logtest.Second}}}
	logtest.WantViolation(t, CheckRetention(written(20, map[int64]int64{12: 3}), h), "")
	logtest.WantViolation(t, CheckRetention(written(20, map[int64]int64{12: 4}), h), "history is kept for its retention period")
	logtest.WantViolation(t, CheckRetention(written(20, map[int64]int64{12: -13}), h), "")
	h.Tenures[0].To = 100 * logtest.Second
	logtest.WantViolation(t, CheckRetention(written(100, map[int64]int64{11: 2}), h), "a leader compacts what is not to be kept")
	h.Tenures[0].To = 20 * logtest.Second
	logtest.WantViolation(t, CheckRetention(written(100, nil), h), "")
	logtest.WantViolation(t, CheckRetention(written(100, nil), Retention{}), "")
}

func TestHistory_ByRevisions(t *testing.T) {
	h := Retention{Revisions: 10, CheckInterval: 5 * logtest.Second, Slack: logtest.Second, Tenures: []leases.Tenure{{To: 20 * logtest.Second}}}
	logtest.WantViolation(t, CheckRetention(written(20, map[int64]int64{12: 3, 17: 8}), h), "")
	logtest.WantViolation(t, CheckRetention(written(20, map[int64]int64{12: 4}), h), "history is kept for its retention period")
	logtest.WantViolation(t, CheckRetention(written(30, map[int64]int64{12: 1}), h), "a leader compacts what is not to be kept")
}
