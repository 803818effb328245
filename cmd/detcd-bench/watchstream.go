package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// watchStream is a stream of watchers that check their events. Every write creates one revision, so
// each watcher must see consecutive revisions without gaps or duplicates. It counts events, not
// responses, as servers may batch.
type watchStream struct {
	raw   *rawStream
	epoch time.Time
	// sampled is the watcher whose delays are measured. It differs between streams, as a server may
	// serve a stream's watchers in order.
	sampled     int
	created     chan struct{} // closed when all watchers are created
	delivered   atomic.Uint64 // events to all watchers
	minRevision atomic.Int64  // the revision that all watchers have reached
	measuring   atomic.Bool

	// Used only by the reading goroutine, until it exits.
	lastRevision   []int64 // by watcher
	pendingCreates int     // watchers not yet created
	numAhead       int     // watchers whose lastRevision exceeds minRevision
	delays         histogram
	checkErr       error
}

// openWatchers opens a stream and creates watchers of the whole range. base is the cluster's
// current revision.
func openWatchers(ctx context.Context, addr string, watchers, index int, base int64, epoch time.Time) (*watchStream, error) {
	s := &watchStream{
		epoch: epoch, sampled: index % watchers, created: make(chan struct{}),
		lastRevision: slices.Repeat([]int64{base}, watchers), pendingCreates: watchers,
	}
	s.minRevision.Store(base)
	raw, err := dialStream(ctx, addr, methodWatch, nil, s.handleResponse)
	if err != nil {
		return nil, err
	}
	s.raw = raw
	for i := range watchers {
		// Ids start at 1, as 0 lets the server choose.
		create := &pb.WatchCreateRequest{Key: watchedStart, RangeEnd: watchedEnd, WatchId: int64(i + 1)}
		request, err := proto.Marshal(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		if err != nil {
			return nil, err
		}
		raw.send(request)
	}
	return s, raw.flush()
}

func (s *watchStream) awaitCreated(ctx context.Context) error {
	select {
	case <-s.created:
		return nil
	case <-s.raw.done:
		return fmt.Errorf("watch: %w", s.endErr())
	case <-ctx.Done():
		return fmt.Errorf("watchers were not created: %w", ctx.Err())
	}
}

// endErr returns the reason why the stream ended. The stream must have ended.
func (s *watchStream) endErr() error {
	if s.raw.err == nil {
		return errors.New("the server ended the stream")
	}
	return s.raw.err
}

func (s *watchStream) handleResponse(message []byte) error {
	if err := s.check(message); err != nil {
		s.checkErr = err
		return err
	}
	return nil
}

func (s *watchStream) check(message []byte) error {
	resp, err := scanWatch(message)
	if err != nil {
		return err
	}
	i := int(resp.id - 1)
	switch {
	case resp.canceled:
		return fmt.Errorf("watcher %d was cancelled: %s", resp.id, resp.reason)
	case i < 0 || i >= len(s.lastRevision):
		return fmt.Errorf("a response for watcher %d, which was not requested", resp.id)
	case resp.created:
		s.pendingCreates--
		if s.pendingCreates == 0 {
			close(s.created)
		}
		if resp.revision != s.lastRevision[i] {
			return fmt.Errorf("watcher %d was created at revision %d, the cluster was at %d", resp.id, resp.revision, s.lastRevision[i])
		}
		return nil
	}
	before, sampled := s.lastRevision[i], s.measuring.Load() && i == s.sampled
	current := s.lastRevision[i]
	for events := resp.events; len(events) > 0; {
		var revision int64
		var value []byte
		if revision, value, events, err = nextEvent(events); err != nil {
			return err
		}
		if revision != current+1 {
			return fmt.Errorf("watcher %d got an event of revision %d after revision %d", resp.id, revision, current)
		}
		current = revision
		if sampled && len(value) >= timestampBytes {
			s.delays.record(time.Since(s.epoch) - time.Duration(binary.LittleEndian.Uint64(value)))
		}
	}
	s.lastRevision[i] = current
	s.delivered.Add(uint64(current - before))
	s.advance(before, current)
	return nil
}

// advance updates minRevision. It scans all watchers only when the last one moves past it.
func (s *watchStream) advance(before, current int64) {
	if low := s.minRevision.Load(); before == low && current > low {
		s.numAhead++
		if s.numAhead == len(s.lastRevision) {
			low = slices.Min(s.lastRevision)
			s.minRevision.Store(low)
			s.numAhead = 0
			for _, last := range s.lastRevision {
				if last > low {
					s.numAhead++
				}
			}
		}
	}
}
