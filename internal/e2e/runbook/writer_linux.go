package runbook

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
)

const (
	prefix        = "app/"
	writeInterval = 20 * time.Millisecond
	writeTimeout  = 2 * time.Second
	// writesPerMember is how many writes go to one member before the writer moves to the next.
	writesPerMember = 25
)

// Writer writes new keys as the user app throughout a run, and records the acknowledged ones.
type Writer struct {
	site     *Site
	paused   atomic.Bool
	inFlight sync.Mutex // held while the writer is connected
	attempts int
	acked    acktest.Ledger

	mu      sync.Mutex
	lastErr error
}

// StartWriter is for a test that sets up the users root and app without Bootstrap.
func (s *Site) StartWriter() {
	s.T.Helper()
	s.background.Go(s.Writer.run)
	s.Writer.Await(20)
}

func (w *Writer) run() {
	for i := 0; w.site.ctx.Err() == nil; i++ {
		c := w.site.inUse()
		if err := w.writeTo(c[i%len(c)]); err != nil {
			w.mu.Lock()
			w.lastErr = err
			w.mu.Unlock()
		}
		time.Sleep(writeInterval)
	}
}

func (w *Writer) writeTo(svc *Service) error {
	w.inFlight.Lock()
	defer w.inFlight.Unlock()
	if w.paused.Load() {
		return nil
	}
	client, err := svc.dial("app", writeTimeout)
	if err != nil {
		return err
	}
	defer client.Close()
	for i := 0; i < writesPerMember && err == nil && !w.paused.Load(); i++ {
		err = w.put(client)
		time.Sleep(writeInterval)
	}
	return err
}

func (w *Writer) put(client *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(w.site.ctx, writeTimeout)
	defer cancel()
	w.attempts++
	key := fmt.Sprintf("%s%06d", prefix, w.attempts)
	value := fmt.Sprint(w.attempts)
	lease := clientv3.NoLease
	if w.attempts%10 == 0 {
		value = strings.Repeat(key, 200) // large enough for a value file
	}
	if w.attempts%100 == 5 {
		granted, err := client.Grant(ctx, 3600)
		if err != nil {
			return err
		}
		lease = granted.ID
	}
	response, err := client.Put(ctx, key, value, clientv3.WithLease(lease))
	if err != nil {
		return err
	}
	w.acked.Add(acktest.Write{Key: key, Value: value, Lease: int64(lease),
		Revision: response.Header.Revision})
	return nil
}

// Pause returns when the writer has disconnected.
func (w *Writer) Pause() {
	w.paused.Store(true)
	w.inFlight.Lock()
	defer w.inFlight.Unlock()
}

// Resume undoes Pause.
func (w *Writer) Resume() { w.paused.Store(false) }

// Await waits until n more writes are acknowledged.
func (w *Writer) Await(n int) {
	w.site.T.Helper()
	want := len(w.acked.Writes()) + n
	w.site.Eventually("write", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if missing := want - len(w.acked.Writes()); missing > 0 {
			return fmt.Errorf("%d writes to go; last error: %v", missing, w.lastErr)
		}
		return nil
	})
}

// Revision returns the revision of the latest acknowledged write.
func (w *Writer) Revision() int64 {
	writes := w.acked.Writes()
	return writes[len(writes)-1].Revision
}

// MayLoseAfter allows a runbook's documented loss: the writes acknowledged so far above this
// revision.
func (w *Writer) MayLoseAfter(revision int64) {
	w.acked.MayLose(func(write acktest.Write) bool { return write.Revision > revision })
}
