package runbook

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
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

	mu      sync.Mutex
	acked   []write
	lastErr error
}

type write struct {
	key, value string
	lease      clientv3.LeaseID
	revision   int64
	mayBeLost  bool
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
	next := write{key: fmt.Sprintf("%s%06d", prefix, w.attempts), value: fmt.Sprint(w.attempts)}
	if w.attempts%10 == 0 {
		next.value = strings.Repeat(next.key, 200) // large enough for a value file
	}
	if w.attempts%100 == 5 {
		lease, err := client.Grant(ctx, 3600)
		if err != nil {
			return err
		}
		next.lease = lease.ID
	}
	response, err := client.Put(ctx, next.key, next.value, clientv3.WithLease(next.lease))
	if err != nil {
		return err
	}
	next.revision = response.Header.Revision
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked = append(w.acked, next)
	return nil
}

func (w *Writer) writes() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acked)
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
	want := len(w.writes()) + n
	w.site.Eventually("write", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acked) < want {
			return fmt.Errorf("%d writes to go; last error: %v", want-len(w.acked), w.lastErr)
		}
		return nil
	})
}

// Revision returns the revision of the latest acknowledged write.
func (w *Writer) Revision() int64 {
	writes := w.writes()
	return writes[len(writes)-1].revision
}

// MayLoseAfter allows a runbook's documented loss: the writes acknowledged so far above this
// revision.
func (w *Writer) MayLoseAfter(revision int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.acked {
		if w.acked[i].revision > revision {
			w.acked[i].mayBeLost = true
		}
	}
}
