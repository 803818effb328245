package fetch

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sort"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

// Memory is bounded by window*headBytes, plus a decoder for each of maxDownloads.
const (
	maxDownloads = 32
	// window is how many objects are fetched ahead. It exceeds maxDownloads so that other downloads
	// continue while the next object is being retried.
	window = 256
	// headBytes is how much of an object is buffered, uncompressed. The rest is streamed.
	headBytes = 64 << 10
	// maxStored is the size above which an object is not prefetched: latency hardly matters for it.
	maxStored = 1 << 20
)

// Prefetcher is a bucket that, when a log object is read, downloads the following ones in parallel.
// A large object is read ahead.
// Objects may be read in any order. An error surfaces only when its object is read.
type Prefetcher struct {
	port.Bucket
	logs []archive.Object
	// queue delivers logs[next:] in order. It is nil while nothing is prefetched.
	queue  chan *prefetched
	next   int
	cancel context.CancelFunc
}

// NewPrefetcher prefetches the log of a catalog. The caller must call Stop.
func NewPrefetcher(b port.Bucket, c *archive.Catalog) *Prefetcher {
	large := func(o archive.Object) bool { return o.Stored > maxStored }
	return &Prefetcher{Bucket: b, logs: slices.DeleteFunc(slices.Clone(c.Logs), large)}
}

// Get implements port.Bucket. The caller closes each object before it gets the next.
func (p *Prefetcher) Get(name string) (io.ReadCloser, error) {
	i, found := p.find(name)
	if !found {
		body, err := p.Bucket.Get(name)
		if err != nil {
			return nil, err
		}
		return newReadAhead(body), nil
	}
	if p.queue == nil || i < p.next || i > p.next+window {
		p.restart(i)
	}
	for ; p.next < i; p.next++ {
		go (<-p.queue).discard()
	}
	p.next++
	object := <-p.queue
	<-object.ready
	if object.openErr != nil {
		return nil, object.openErr
	}
	return object, nil
}

func (p *Prefetcher) find(name string) (int, bool) {
	o, _ := archive.Parse(name)
	i := sort.Search(len(p.logs), func(i int) bool { return p.logs[i].Index >= o.Index })
	for ; i < len(p.logs) && p.logs[i].Index == o.Index; i++ {
		if p.logs[i].Name() == name {
			return i, true
		}
	}
	return 0, false
}

// Stop discards the prefetched data. It does not wait for requests in flight.
func (p *Prefetcher) Stop() {
	if p.queue == nil {
		return
	}
	p.cancel()
	for object := range p.queue {
		go object.discard()
	}
	p.queue = nil
}

func (p *Prefetcher) restart(from int) {
	p.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	p.next = from
	p.queue = make(chan *prefetched, window)
	go dispatch(ctx, p.Bucket, p.logs[from:], p.queue)
}

// dispatch grants permits in reading order, so later objects can't starve the next one.
func dispatch(ctx context.Context, b port.Bucket, logs []archive.Object, queue chan<- *prefetched) {
	defer close(queue)
	permits := make(chan struct{}, maxDownloads)
	for i := 0; i < len(logs) && ctx.Err() == nil; i++ {
		select {
		case permits <- struct{}{}:
		case <-ctx.Done():
			return
		}
		object := &prefetched{ready: make(chan struct{}), permits: permits}
		go object.fetch(b, logs[i].Name())
		queue <- object // Stop drains the queue
	}
}

// prefetched is the head of an object, followed by either rest or err.
type prefetched struct {
	ready   chan struct{}
	permits <-chan struct{}
	openErr error
	head    bytes.Reader
	rest    io.ReadCloser // holds a permit
	err     error
}

func (pr *prefetched) fetch(b port.Bucket, name string) {
	defer close(pr.ready)
	body, err := b.Get(name)
	if err != nil {
		pr.openErr = err
		<-pr.permits
		return
	}
	var head bytes.Buffer
	pr.rest = body
	_, pr.err = io.CopyN(&head, body, headBytes)
	pr.head.Reset(bytes.Clone(head.Bytes())) // without the spare capacity
	if pr.err != nil {
		_ = pr.Close() // it was only read
	}
}

func (pr *prefetched) Read(p []byte) (int, error) {
	switch {
	case pr.head.Len() > 0:
		return pr.head.Read(p)
	case pr.err != nil:
		return 0, pr.err
	}
	return pr.rest.Read(p)
}

func (pr *prefetched) Close() error {
	if pr.rest == nil {
		return nil
	}
	err := pr.rest.Close()
	pr.rest = nil
	<-pr.permits
	return err
}

func (pr *prefetched) discard() {
	<-pr.ready
	_ = pr.Close() // it was only read
}
