package watches_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/watches"
)

// refused is the answer to a request that is refused.
func refused(stamp uint64, reason string) Received {
	told := created(stamp, 4)
	told.Response.Canceled, told.Response.CancelReason, told.Response.WatchId = true, reason, -1
	return told
}

// withID is created or canceled of a watch with an id.
func withID(told Received, id int64) Received {
	told.Response.WatchId = id
	return told
}

func TestWatchesAreCreatedAsAsked(t *testing.T) {
	const as, taken, compacted, empty = "created as asked", "mvcc: duplicate watch ID provided on the WatchStream",
		"etcdserver: mvcc: required revision has been compacted", "mvcc: watcher range is empty"
	for _, c := range []struct {
		name     string
		id       int64  // asked for
		key, end string // of the range
		start    int64
		answer   Received
		want     string
	}{
		{"with an id", 7, "z", "", 0, withID(created(661, 4), 7), ""},
		{"with another id", 7, "z", "", 0, withID(created(661, 4), 8), as},
		{"with any", 0, "z", "", 0, withID(created(661, 4), 1), ""},
		{"with one that another has", 0, "z", "", 0, withID(created(661, 4), 5), as},
		{"the id is taken", 5, "z", "", 0, refused(661, taken), ""},
		{"the id is taken, and given", 5, "z", "", 0, withID(created(661, 4), 5), as},
		{"the id is free, and refused", 6, "z", "", 0, refused(661, taken), as},
		{"no key", 0, "z", "z", 0, refused(661, empty), ""},
		{"no key, and created", 0, "z", "a", 0, withID(created(661, 4), 1), as},
		{"no key, refused for another reason", 0, "z", "z", 0, refused(661, taken), as},
		{"from nothing on", 0, "", "\x00", 0, refused(661, empty), as},
		{"a negative revision", 0, "z", "", -1, refused(661, compacted), ""},
		{"a negative revision, and created", 0, "z", "", -1, withID(created(661, 4), 1), as},
		{"refused with an id", 5, "z", "", 0, withID(refused(661, taken), 5), as},
	} {
		t.Run(c.name, func(t *testing.T) {
			stream := &Stream{}
			first := &Record{Stream: stream, Call: 640, Request: &pb.WatchCreateRequest{Key: []byte("z"), WatchId: 5}, Responses: []Received{withID(created(641, 4), 5)}}
			then := &Record{Stream: stream, Call: 660, Responses: []Received{c.answer},
				Request: &pb.WatchCreateRequest{Key: []byte(c.key), RangeEnd: []byte(c.end), StartRevision: c.start, WatchId: c.id}}
			WantViolation(t, Check(NewCommittedLog(watchLog(), ApplyTime), []*Record{first, then}),
				c.want)
		})
	}
}

func TestCancelsAreAnsweredInOrder(t *testing.T) {
	const unanswered = "a cancel is answered"
	for _, c := range []struct {
		name string
		end  []Received // of the first watch
		call uint64     // for the second
		want string
	}{
		{"it has ended", []Received{withID(canceled(655, 4, 0), 5)}, 660, ""},
		{"it has not", nil, 660, unanswered},
		{"it ends later", []Received{withID(canceled(662, 4, 0), 5)}, 660, unanswered},
		{"the other was asked for before", nil, 649, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			stream := &Stream{}
			request := &pb.WatchCreateRequest{Key: []byte("z")}
			first := &Record{Stream: stream, Call: 640, Request: request, CancelCall: 650, Responses: append([]Received{withID(created(641, 4), 5)}, c.end...)}
			then := &Record{Stream: stream, Call: c.call, Request: request, Responses: []Received{withID(created(661, 4), 6)}}
			WantViolation(t, Check(NewCommittedLog(watchLog(), ApplyTime), []*Record{first, then}), c.want)
		})
	}
}
