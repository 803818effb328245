// Package acktest records acknowledged puts, and checks that a member has them. Each key is written
// once. Package linearizability checks workloads that overwrite keys.
//
// Concurrency: a Ledger is safe for concurrent use.
package acktest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// ErrLost is wrapped by the errors of Check.
var ErrLost = errors.New("an acknowledged write is lost")

// Write is an acknowledged put.
type Write struct {
	Key, Value string
	// Revision and Lease are checked unless Revision is 0.
	Revision, Lease int64
	// At is set by Ledger.Add.
	At time.Time
	// MayBeLost is set by Ledger.MayLose.
	MayBeLost bool
}

// Ledger is a list of writes, in the order of their acknowledgment. The zero value is empty.
type Ledger struct {
	mu     sync.Mutex
	writes []Write
}

// Add records a write.
func (l *Ledger) Add(w Write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.At = time.Now()
	l.writes = append(l.writes, w)
}

// Writes returns the writes so far. The caller must not modify them.
func (l *Ledger) Writes() []Write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.writes)
}

// MayLose allows a documented loss, as in a restore. The selected writes may then be missing, but
// not different.
func (l *Ledger) MayLose(selected func(Write) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = slices.Clone(l.writes) // callers of Writes may be reading
	for i, w := range l.writes {
		l.writes[i].MayBeLost = w.MayBeLost || selected(w)
	}
}

// Check returns an error unless all writes are among the stored keys. Further keys are allowed, as
// a put that timed out may have been applied.
func Check(writes []Write, stored []*mvccpb.KeyValue) error {
	byKey := map[string]*mvccpb.KeyValue{}
	for _, kv := range stored {
		byKey[string(kv.Key)] = kv
	}
	var lost []string
	for _, w := range writes {
		switch kv := byKey[w.Key]; {
		case kv == nil && w.MayBeLost:
		case kv == nil:
			lost = append(lost, w.Key+" is missing")
		case string(kv.Value) != w.Value:
			lost = append(lost, fmt.Sprintf("%s is %.80q, not %.80q", w.Key, kv.Value, w.Value))
		case w.Revision != 0 && (kv.ModRevision != w.Revision || kv.Lease != w.Lease):
			lost = append(lost, fmt.Sprintf("%s has revision %d and lease %x, not %d and %x",
				w.Key, kv.ModRevision, kv.Lease, w.Revision, w.Lease))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	examples := strings.Join(lost[:min(len(lost), 5)], "; ")
	return fmt.Errorf("%w (%d of %d): %s", ErrLost, len(lost), len(writes), examples)
}
