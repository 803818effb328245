package leases_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	. "github.com/detcd/detcd/linearizability/leases"
	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
)

// Lease 7 holds k from 4.1 s on, and l from 4.2 s on, when there is lease 8 as well; k goes over to that at 4.4 s. There are ten stamps in a tenth.
func toldLog() (*CommittedLog, Bounds) {
	log, when := NewTimedLog(At(40, &pb.LeaseGrantRequest{ID: 7, TTL: 10}), At(41, LeasedPut("k", 7)), At(42, LeasedPut("l", 7)),
		At(43, &pb.LeaseGrantRequest{ID: 8, TTL: 10}), At(44, LeasedPut("k", 8)), At(50, &pb.LeaseRevokeRequest{ID: 7}))
	return NewCommittedLog(log, when), Bounds{Slack: Second, Now: 60 * Tenth}
}

func TestListsNameAllLeases(t *testing.T) {
	const all = "all leases are listed"
	committedLog, bounds := toldLog()
	for _, c := range []struct {
		name string
		list List
		want string
	}{
		{"one", List{Call: 415, Return: 425, Revision: 3, IDs: []int64{7}}, ""},
		{"two, in any order", List{Call: 415, Return: 445, Revision: 3, IDs: []int64{8, 7}}, ""},
		{"as it was before the call", List{Call: 435, Return: 445, Revision: 3, IDs: []int64{7}}, all},
		{"as it was after the answer", List{Call: 415, Return: 425, Revision: 3, IDs: []int64{7, 8}}, all},
		{"one is not there", List{Call: 445, Return: 446, Revision: 4, IDs: []int64{7}}, all},
		{"one twice", List{Call: 445, Return: 446, Revision: 4, IDs: []int64{7, 7}}, all},
		{"one that has ended", List{Call: 505, Return: 506, Revision: 5, IDs: []int64{7, 8}}, all},
		{"of another revision", List{Call: 415, Return: 445, Revision: 2, IDs: []int64{7, 8}}, all},
	} {
		t.Run(c.name, func(t *testing.T) {
			revoked := &Record{ID: 7, Revokes: []TimedCall{act(Succeeded, 49, 50)}}
			WantViolation(t, Check(committedLog, []*Record{revoked}, []List{c.list}, bounds),
				c.want)
		})
	}
}

func TestTimeToLiveReportsKeys(t *testing.T) {
	const told = "a lease's keys are told"
	committedLog, bounds := toldLog()
	for _, c := range []struct {
		name     string
		keys     []string
		revision int64
		call     uint64
		want     string
	}{
		{"both", []string{"l", "k"}, 3, 425, ""},
		{"the first", []string{"k"}, 2, 412, ""},
		{"one is missing", []string{"l"}, 3, 425, told},
		{"one that went over to another lease", []string{"k", "l"}, 4, 445, told},
		{"one that nobody wrote", []string{"l", "m"}, 3, 425, told},
		{"one twice", []string{"l", "l"}, 3, 425, told},
	} {
		t.Run(c.name, func(t *testing.T) {
			look := TTLCall{TimedCall: act(Succeeded, int64(c.call)/10, int64(c.call)/10+1), TTL: 10, Remaining: 9, WithKeys: true, Keys: c.keys,
				Call: c.call, Return: c.call + 4, Revision: c.revision}
			record := &Record{ID: 7, TimeToLives: []TTLCall{look},
				Revokes: []TimedCall{act(Succeeded, 49, 50)}}
			WantViolation(t, Check(committedLog, []*Record{record}, nil, bounds), c.want)
		})
	}
}

func TestLiveLeaseResponseHasRevision(t *testing.T) {
	const when = "a lease that is said to live did so at the revision told"
	committedLog, bounds := toldLog() // lease 7 ends with revision 5
	for _, c := range []struct {
		name     string
		until    int64
		revision int64
		want     string
	}{
		{"while it lives", 45, 3, ""},
		{"late, as of a time when it lived", 55, 4, ""},
		{"as of its end", 55, 5, when},
	} {
		t.Run(c.name, func(t *testing.T) {
			answer := TTLCall{TimedCall: act(Succeeded, 44, c.until), TTL: 10, Remaining: 9, Revision: c.revision}
			revoke := []TimedCall{act(Succeeded, 49, 50)}
			WantViolation(t, Check(committedLog, []*Record{{ID: 7, Renewals: []TTLCall{answer}, Revokes: revoke}}, nil, bounds), c.want)
			WantViolation(t, Check(committedLog, []*Record{{ID: 7, TimeToLives: []TTLCall{answer}, Revokes: revoke}}, nil, bounds), c.want)
		})
	}
}

func TestALeaseIsGrantedAsAsked(t *testing.T) {
	const as = "a lease is granted as asked"
	committedLog, bounds := toldLog()
	bounds.MinTTL = 2
	for _, c := range []struct {
		name    string
		asked   *pb.LeaseGrantRequest
		id, ttl int64
		want    string
	}{
		{"it is", &pb.LeaseGrantRequest{ID: 7, TTL: 10}, 7, 10, ""},
		{"with another id", &pb.LeaseGrantRequest{ID: 8, TTL: 10}, 7, 10, as},
		{"for longer", &pb.LeaseGrantRequest{ID: 7, TTL: 9}, 7, 10, as},
		{"for less than the least", &pb.LeaseGrantRequest{ID: 7, TTL: 1}, 7, 1, as},
		{"for the least", &pb.LeaseGrantRequest{ID: 7, TTL: -1}, 7, 2, ""},
		{"with an id of the server's choice", &pb.LeaseGrantRequest{TTL: 10}, 7, 10, ""},
		{"with a negative one", &pb.LeaseGrantRequest{TTL: 10}, -7, 10, as},
	} {
		t.Run(c.name, func(t *testing.T) {
			record := &Record{ID: c.id, TTL: c.ttl, Request: c.asked, Grant: act(Succeeded, 39, 41), Revokes: []TimedCall{act(Succeeded, 49, 50)}}
			other := &Record{ID: 7, Revokes: []TimedCall{act(Succeeded, 49, 50)}}
			WantViolation(t, Check(committedLog, []*Record{record, other}, nil, bounds), c.want)
		})
	}
}

func TestALeasesTimeRunsOut(t *testing.T) {
	const runsOut = "a lease's time runs out"
	for _, c := range []struct {
		name      string
		remaining int64 // of 10 s, at 9 s
		renewed   []TTLCall
		begun     []int64
		led       int64
		want      string
	}{
		{"half is left", 5, nil, nil, 0, ""},
		{"rounded up", 6, nil, nil, 0, ""},
		{"none", 0, nil, nil, 0, ""},
		{"all of it", 10, nil, nil, 0, runsOut},
		{"all of it, as it was renewed", 10, answers(10, act(Succeeded, 85, 86)), nil, 0, ""},
		{"all of it, as it was renewed long ago", 10, answers(10, act(Succeeded, 55, 56)), nil, 0, runsOut},
		{"all of it, as it was not renewed", 10, answers(10, act(Rejected, 89, 90)), nil, 0, runsOut},
		{"all of it, with a new leader", 10, nil, []int64{85 * Tenth}, 0, ""},
		{"all of it, with a leader that was new long ago", 10, nil, []int64{30 * Tenth}, 0, runsOut},
		{"all of it, as the leader had just heard of it", 10, nil, nil, 88 * Tenth, ""},
		{"all of it, as the leader had heard of it long ago", 10, nil, nil, 45 * Tenth, runsOut},
	} {
		t.Run(c.name, func(t *testing.T) {
			// It is revoked at 9 s, so it does not matter when it ends.
			l := &leaseCase{ended: 91, ttl: 10, bounds: Bounds{Drift: 30_000, Slack: Second, TimerStarts: append([]int64{0}, c.begun...), LeaderAppliedAt: func(uint64) int64 { return c.led }, Now: 100 * Tenth}, record: &Record{ID: 7, TTL: 10,
				Grant: act(Succeeded, 35, 45), Index: 40, Renewals: c.renewed, Revokes: []TimedCall{lost(89)}, TimeToLives: answers(10, act(Succeeded, 90, 91))}}
			l.record.TimeToLives[0].Remaining = c.remaining
			WantViolation(t, l.check(), c.want)
		})
	}
}

// A lease whose end can't be committed is there for longer than its time.
func TestNothingIsLeftOfALeaseThatIsOverdue(t *testing.T) {
	for remaining, want := range []string{"", "a lease's time runs out"} {
		l := &leaseCase{ended: 171, ttl: 10, bounds: Bounds{Slack: Second, TimerStarts: []int64{0}, Now: 180 * Tenth}, record: &Record{ID: 7, TTL: 10,
			Grant: act(Succeeded, 35, 45), Index: 40, Revokes: []TimedCall{lost(169)}, TimeToLives: answers(10, act(Succeeded, 169, 170))}}
		l.record.TimeToLives[0].Remaining = int64(remaining)
		WantViolation(t, l.check(), want)
	}
}
