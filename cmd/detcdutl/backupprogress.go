package main

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/detcd/detcd/cmd/internal/fetch"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
)

// progressEvery is the time between two lines of progress. A log has thousands of objects a day.
const progressEvery = 2 * time.Second

// progress is a bucket that tells how far reading has come: at each base, and then now and again,
// also within an object that takes long. One goroutine uses it.
type progress struct {
	port.Bucket
	out     io.Writer
	at      archive.Object
	objects int
	bytes   int64 // as they are read: unpacked
	toldAt  time.Time
}

// watched returns a history that prefetches and prints its progress, until stop is called.
func watched(b openBucket, c *archive.Catalog) (_ *offline.Shipped, stop func()) {
	ahead := fetch.NewPrefetcher(b, c)
	p := &progress{Bucket: ahead, out: b.stderr}
	return &offline.Shipped{Bucket: p, Catalog: c, Progress: p.begin,
		Passed: func(bad *offline.ObjectError) {
			fmt.Fprintf(p.out, "BAD: %v. Trying other objects with the same entries.\n", bad)
		}}, ahead.Stop
}

// notices serializes the output of the replay and of parallel downloads.
type notices struct {
	mu        sync.Mutex
	out       io.Writer
	lastRetry time.Time
}

func (n *notices) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.out.Write(p)
}

// retrying is rate-limited, as an outage fails all downloads at once.
func (n *notices) retrying(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.lastRetry) >= progressEvery {
		n.lastRetry = time.Now()
		fmt.Fprintf(n.out, "Retrying: %v\n", err)
	}
}

// mute silences downloads that outlive the command.
func (n *notices) mute() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.out = io.Discard
}

func (p *progress) begin(o archive.Object) {
	if p.at, p.objects = o, p.objects+1; o.Kind == archive.Base {
		p.tell()
	}
}

func (p *progress) tell() {
	p.toldAt = time.Now()
	fmt.Fprintf(p.out, "Reading object %d, %s (%s stored); %s unpacked so far\n",
		p.objects, p.at.Name(), size(p.at.Stored), size(p.bytes))
}

// Get implements port.Bucket.
func (p *progress) Get(name string) (io.ReadCloser, error) {
	in, err := p.Bucket.Get(name)
	if err != nil {
		return nil, err
	}
	return counted{in, p}, nil
}

// counted is an object whose bytes count as progress.
type counted struct {
	io.ReadCloser
	progress *progress
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	if c.progress.bytes += int64(n); time.Since(c.progress.toldAt) >= progressEvery {
		c.progress.tell()
	}
	return n, err
}
