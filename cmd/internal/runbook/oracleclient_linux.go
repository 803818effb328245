package runbook

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/processtest/acktest"
)

// jsonClient uses no proxy and, unlike clientv3, hides no failure by a retry.
var jsonClient = &http.Client{Transport: &http.Transport{}, Timeout: 3 * time.Second}

// post makes one call of the JSON API.
func (se *Service) post(path string, request, response proto.Message) error {
	body, err := protojson.Marshal(request)
	if err != nil {
		return err
	}
	r, err := jsonClient.Post(se.ClientURL()+"/v3/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%v: %w", se, err)
	}
	defer r.Body.Close()
	body, err = io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return fmt.Errorf("%v: %s: %s %v", se, path, body, err)
	}
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, response)
}

// ledger has the acknowledged writes that every linearizable read must see, at any machine.
type ledger struct {
	// requestMu is read-locked during each request, so that its write lock excludes requests.
	requestMu sync.RWMutex
	acked     acktest.Ledger

	mu       sync.Mutex
	attempts int
	// lastRead is when each member's last successful read began.
	lastRead  map[*Service]time.Time
	violation error // the first
}

func (l *ledger) put(svc *Service) error {
	l.requestMu.RLock()
	defer l.requestMu.RUnlock()
	l.mu.Lock()
	l.attempts++
	key := fmt.Sprintf("%s%06d", prefix, l.attempts)
	l.mu.Unlock()
	if err := svc.post("kv/put", &pb.PutRequest{Key: []byte(key)}, &pb.PutResponse{}); err != nil {
		return err
	}
	l.acked.Add(acktest.Write{Key: key})
	return nil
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
	err := svc.post("kv/range", &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(end)},
		&response)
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
