package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// watchLoad runs many watchers of one key range. Writers put into the range at full speed, but stay
// at most maxAhead puts ahead. Without that bound, a server could fall ever further behind, and the
// watchers could not be drained. Each run checks that every watcher receives every event exactly
// once, in order.
type watchLoad struct {
	watchers, streams int
	writers           int
	maxAhead          int // puts not yet delivered to the average watcher
	values            valueSpec
	warmUp, measure   time.Duration
}

const (
	methodWatch = "/etcdserverpb.Watch/Watch"
	// watchedKeys is the number of keys that the writers cycle through.
	watchedKeys = 100
	// drainTimeout bounds the wait for undelivered events after the writers stop.
	drainTimeout = 60 * time.Second
	// timestampBytes is the length of the send time that begins each value.
	timestampBytes = 8
)

var (
	watchedStart = []byte("watched/")
	watchedEnd   = []byte("watched0")
)

func (watchLoad) kind() string              { return "watch" }
func (w watchLoad) duration() time.Duration { return w.warmUp + w.measure }
func (w watchLoad) label() string {
	return fmt.Sprintf("%d watchers/%d streams, %d writers %d ahead%s",
		w.watchers, w.streams, w.writers, w.maxAhead, w.values.suffix())
}

func (watchLoad) prepare(context.Context, *cluster) error { return nil }

func (w watchLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	return w.runOn(ctx, c.addrs, c, started)
}

// runOn runs the workload on the servers at addrs, which m measures.
func (w watchLoad) runOn(ctx context.Context, addrs []string, m meter, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, w.duration()+drainTimeout+20*time.Second)
	defer cancel()
	// Watchers start at their member's revision, so all members must have applied all earlier
	// writes.
	base, err := settledRevision(ctx, addrs)
	if err != nil {
		return nil, err
	}
	peak := startPeakMeter(m)
	defer peak.stop()
	epoch := time.Now()
	var streams []*watchStream
	defer func() {
		for _, s := range streams {
			s.raw.close()
		}
	}()
	for i := range w.streams {
		s, err := openWatchers(ctx, addrs[i%len(addrs)], w.watchers/w.streams, i, base, epoch)
		if err != nil {
			return nil, err
		}
		streams = append(streams, s)
	}
	for _, s := range streams {
		if err := s.awaitCreated(ctx); err != nil {
			return nil, err
		}
	}

	started()
	puts, err := w.startWriters(ctx, addrs, streams, epoch)
	if err != nil {
		return nil, err
	}
	sleep(ctx, w.warmUp)
	for _, s := range streams {
		s.measuring.Store(true)
	}
	before, err := w.sample(m, streams, puts)
	if err != nil {
		return nil, err
	}
	sleep(ctx, w.measure)
	after, err := w.sample(m, streams, puts)
	if err != nil {
		return nil, err
	}
	for _, s := range streams {
		s.measuring.Store(false)
	}
	if err := puts.stop(); err != nil {
		return nil, err
	}
	if err := w.verify(ctx, addrs, streams, base+int64(puts.acked.Load())); err != nil {
		return nil, err
	}
	rss, err := peak.stop()
	if err != nil {
		return nil, err
	}

	events := after.events - before.events
	if events == 0 {
		return nil, fmt.Errorf("no event within %v", w.measure)
	}
	var delays histogram
	for _, s := range streams {
		delays.add(&s.delays)
	}
	seconds := after.at.Sub(before.at).Seconds()
	return []figure{
		countFigure("events/s", float64(events)/seconds, "events/s"),
		timeFigure("put-to-delivery p50", delays.quantile(0.5), ""),
		timeFigure("p99", delays.quantile(0.99), ""),
		cpuFigure("server CPU/event", after.server-before.server, events, "CPU/event"),
		cpuFigure("client CPU/event", after.client-before.client, events, ""),
		countFigure("puts/s", float64(after.puts-before.puts)/seconds, ""),
		bytesFigure("peak RSS", rss, "RSS"),
	}, nil
}

// watchSample is a reading of a run's counters.
type watchSample struct {
	at             time.Time
	events, puts   uint64
	server, client time.Duration
}

func (w watchLoad) sample(m meter, streams []*watchStream, puts *watchWriters) (s watchSample, err error) {
	s.server, s.client, err = cpuTimes(m)
	s.at, s.events, s.puts = time.Now(), totalDelivered(streams), puts.acked.Load()
	return s, err
}

func totalDelivered(streams []*watchStream) (n uint64) {
	for _, s := range streams {
		n += s.delivered.Load()
	}
	return n
}

// verify checks that every member is at revision head, and waits until every watcher has reached
// it. The streams check for duplicates and order.
func (w watchLoad) verify(ctx context.Context, addrs []string, streams []*watchStream, head int64) error {
	revision, err := settledRevision(ctx, addrs)
	if err != nil {
		return err
	}
	if revision != head {
		return fmt.Errorf("the acknowledged puts end at revision %d, but the server is at %d", head, revision)
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for _, s := range streams {
		for s.minRevision.Load() < head {
			select {
			case <-s.raw.done:
				return fmt.Errorf("a watch stream ended: %w", s.endErr())
			case <-ctx.Done():
				return fmt.Errorf("a watcher has events up to revision %d of %d: %w", s.minRevision.Load(), head, ctx.Err())
			case <-time.After(time.Millisecond):
			}
		}
	}
	for _, s := range streams {
		// Stop the stream's goroutine before reading its state.
		s.raw.close()
		if s.checkErr != nil {
			return s.checkErr
		}
		for i, last := range s.lastRevision {
			if last != head {
				return fmt.Errorf("a watcher (%d of its stream) has an event of revision %d, the server is at %d", i+1, last, head)
			}
		}
	}
	return nil
}

// watchWriters put into the range until they are stopped.
type watchWriters struct {
	acked  atomic.Uint64
	tokens chan struct{} // one for each put that may start
	quit   chan struct{}
	wg     sync.WaitGroup
	conns  []caller
	once   sync.Once
	mu     sync.Mutex
	err    error
}

func (w watchLoad) startWriters(ctx context.Context, addrs []string, streams []*watchStream, epoch time.Time) (*watchWriters, error) {
	p := &watchWriters{tokens: make(chan struct{}, w.maxAhead), quit: make(chan struct{})}
	for i := range w.writers {
		conn, err := dialRaw(ctx, addrs[i%len(addrs)], 1)
		if err != nil {
			p.stop()
			return nil, err
		}
		p.conns = append(p.conns, conn)
	}
	p.wg.Go(func() { p.issueTokens(w, streams) })
	var next atomic.Uint64
	for _, conn := range p.conns {
		request, key, value := newWatchedPut(w.values.bytes)
		refresh := w.values.refresher(value)
		p.wg.Go(func() {
			for {
				select {
				case <-p.quit:
					return
				case <-p.tokens:
				}
				copy(key, fmt.Sprintf("%08d", next.Add(1)%watchedKeys))
				refresh()
				binary.LittleEndian.PutUint64(value, uint64(time.Since(epoch)))
				if _, err := conn.call(ctx, 0, methodPut, request); err != nil {
					p.mu.Lock()
					p.err = fmt.Errorf("put: %w", err)
					p.mu.Unlock()
					return
				}
				p.acked.Add(1)
			}
		})
	}
	return p, nil
}

// issueTokens keeps the writers at most w.maxAhead puts ahead of the average watcher.
func (ww *watchWriters) issueTokens(w watchLoad, streams []*watchStream) {
	for issued := uint64(0); ; {
		for limit := totalDelivered(streams)/uint64(w.watchers) + uint64(w.maxAhead); issued < limit; issued++ {
			select {
			case ww.tokens <- struct{}{}:
			case <-ww.quit:
				return
			}
		}
		select {
		case <-ww.quit:
			return
		case <-time.After(500 * time.Microsecond):
		}
	}
}

// stop stops the writers, and waits for their puts in flight.
func (ww *watchWriters) stop() error {
	ww.once.Do(func() { close(ww.quit) })
	ww.wg.Wait()
	for _, c := range ww.conns {
		c.close()
	}
	return ww.err
}

// newWatchedPut encodes a put into the watched range. key and value alias the key's digits and the
// value in request.
func newWatchedPut(valueBytes int) (request, key, value []byte) {
	name := append([]byte(nil), watchedStart...)
	name = fmt.Appendf(name, "%08d", 0)
	valueBytes = max(valueBytes, timestampBytes)
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(&pb.PutRequest{Key: name, Value: make([]byte, valueBytes)})
	if err != nil {
		panic(err)
	}
	// Field 1, the key, comes first: a tag, a length and the key. Field 2, the value, ends the
	// message.
	value = request[len(request)-valueBytes:]
	return request, request[2+len(watchedStart) : 2+len(name)], value
}
