package runbook

import (
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
)

// ledger has the acknowledged writes that every linearizable read must see, at any machine.
type ledger struct {
	client *jsonClient
	// requestMu is read-locked during each request, so that its write lock excludes requests.
	requestMu sync.RWMutex
	acked     acktest.Ledger

	mu       sync.Mutex
	attempts int
	// lastRead is when each member's last successful read began.
	lastRead  map[*Service]time.Time
	violation error // the first
	// highest is the highest revision of an acknowledged write, and lost its value at the last
	// restore or forced start. If skipsLost is set, later writes must exceed it.
	highest, lost int64
	skipsLost     bool
}

func (l *ledger) put(svc *Service) error {
	l.requestMu.RLock()
	defer l.requestMu.RUnlock()
	l.mu.Lock()
	l.attempts++
	key := fmt.Sprintf("%s%06d", prefix, l.attempts)
	l.mu.Unlock()
	var response pb.PutResponse
	err := l.client.post(svc, "kv/put", &pb.PutRequest{Key: []byte(key)}, &response)
	if err != nil {
		return err
	}
	l.acked.Add(acktest.Write{Key: key})
	l.recordRevision(svc, response.Header.Revision)
	return nil
}

func (l *ledger) recordRevision(svc *Service, revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.highest = max(l.highest, revision)
	if l.skipsLost && revision <= l.lost && l.violation == nil {
		l.violation = fmt.Errorf("%v has written revision %d, and an earlier history had reached %d",
			svc, revision, l.lost)
	}
}

// read checks that a member has the last n acknowledged writes.
func (l *ledger) read(svc *Service, n int) error {
	l.requestMu.RLock()
	defer l.requestMu.RUnlock()
	start := time.Now()
	want := slices.DeleteFunc(slices.Clone(l.acked.Writes()),
		func(w acktest.Write) bool { return w.MayBeLost })
	want = want[max(0, len(want)-n):]
	end := clientv3.GetPrefixRangeEnd(prefix)
	from := prefix + "~"
	for _, w := range want {
		from = min(from, w.Key)
	}
	var response pb.RangeResponse
	request := &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(end)}
	err := l.client.post(svc, "kv/range", request, &response)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastRead[svc] = start
	if err := acktest.Check(want, response.Kvs); err != nil && l.violation == nil {
		l.violation = fmt.Errorf("a linearizable read of %v at revision %d: %w",
			svc, response.Header.Revision, err)
	}
	return l.violation
}

// mayLoseAfter allows the documented loss of the writes after t. All members must be stopped.
func (l *ledger) mayLoseAfter(t time.Time) {
	l.requestMu.Lock()
	defer l.requestMu.Unlock()
	l.acked.MayLose(func(w acktest.Write) bool { return w.At.After(t) })
	l.lost = l.highest
}

func (l *ledger) lastReadAt(svc *Service) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastRead[svc]
}

func (l *ledger) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.violation
}
