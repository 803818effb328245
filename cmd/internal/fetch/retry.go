// Package fetch wraps a bucket for tools that read thousands of objects: it retries failed
// requests and prefetches the log. Both need a clock or goroutines, which node/offline may not use.
//
// Concurrency: a Retrier is safe for concurrent use. A Prefetcher has one caller.
package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/detcd/detcd/node/port"
)

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Retrier is a bucket whose Get and List retry transient errors with exponential backoff.
type Retrier struct {
	port.Bucket
	// Context cancels all retries.
	Context context.Context
	// Timeout is how long a call may fail without progress.
	Timeout time.Duration
	// OnRetry is called with each error that will be retried, from any goroutine.
	OnRetry func(error)
}

// backoff is the state of a series of failures. The zero value starts a new series.
type backoff struct {
	since time.Time
	delay time.Duration
}

// permanent reports whether a retry can't help: see port.Bucket.
func permanent(err error) bool {
	var marked interface{ Permanent() bool }
	return errors.Is(err, port.ErrNotExist) || errors.Is(err, port.ErrObjectCorrupt) ||
		errors.As(err, &marked) && marked.Permanent()
}

// wait sleeps until the next attempt. It returns the final error if there is to be none.
func (r *Retrier) wait(b *backoff, err error) error {
	if permanent(err) || r.Context.Err() != nil {
		return err
	}
	if b.since.IsZero() {
		b.since = time.Now()
	}
	if time.Since(b.since) >= r.Timeout {
		return fmt.Errorf("the bucket is still unavailable after %v of retries; "+
			"check it, or raise --retry-timeout: %w", r.Timeout, err)
	}
	r.OnRetry(err)
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	select {
	case <-time.After(b.delay/2 + rand.N(b.delay/2)):
		return nil
	case <-r.Context.Done():
		return err
	}
}

// List implements port.Bucket. A retry continues after the last name visited.
func (r *Retrier) List(prefix, after string, visit func(string, int64) bool) error {
	var b backoff
	for {
		err := r.Bucket.List(prefix, after, func(name string, stored int64) bool {
			after = name
			b = backoff{}
			return visit(name, stored)
		})
		if err == nil {
			return nil
		}
		if err := r.wait(&b, err); err != nil {
			return err
		}
	}
}

// Get implements port.Bucket.
func (r *Retrier) Get(name string) (io.ReadCloser, error) {
	d := &download{retrier: r, name: name}
	if err := d.open(); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads one object. The bucket itself resumes a broken connection. After a longer outage
// the decoders have lost their state, so the object is read again up to the same offset.
type download struct {
	retrier *Retrier
	name    string
	body    io.ReadCloser // nil after a failure
	offset  int64
	backoff backoff
	err     error // final
}

func (d *download) open() error {
	for {
		body, err := d.retrier.Bucket.Get(d.name)
		if err == nil {
			_, err = io.CopyN(io.Discard, body, d.offset)
			if err == nil {
				d.body = body
				return nil
			}
			_ = body.Close() // it was only read
		}
		if err := d.retrier.wait(&d.backoff, err); err != nil {
			return err
		}
	}
}

func (d *download) Read(p []byte) (int, error) {
	for d.err == nil {
		if d.body == nil {
			d.err = d.open()
			continue
		}
		n, err := d.body.Read(p)
		if n > 0 {
			d.offset += int64(n)
			d.backoff = backoff{}
		}
		if err == nil || err == io.EOF {
			return n, err
		}
		_ = d.body.Close() // it was only read
		d.body = nil
		d.err = d.retrier.wait(&d.backoff, err)
		if n > 0 {
			return n, nil
		}
	}
	return 0, d.err
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
