package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// busyPrefix covers a ninth of the written keys. Watching all would double a trial's CPU time.
	busyPrefix = "k/1"
	// quietKey is written only at the end, so its watch's start revision is compacted.
	quietKey = "quiet"
)

// grayStreams are a client's lease and watches. grayTrial.mu guards them.
type grayStreams struct {
	client      string
	member      int // where they began
	leaseLost   bool
	busy, quiet grayWatch
}

// grayWatch is an application's watch. As in kube-apiserver, it is reopened after an error.
type grayWatch struct {
	revision   int64 // of the last event or progress notification
	receivedAt map[int64]time.Time
	errors     int
	compacted  bool
}

func (s *grayStreams) String() string   { return fmt.Sprintf("%s@%d", s.client, s.member) }
func (s *grayStreams) leaseKey() string { return "lease/" + s.String() }

// openStreams returns once all streams are established, so that the client can be unpinned.
func (t *grayTrial) openStreams(ctx context.Context, client grayClient, s *grayStreams) error {
	leader := t.members[t.leader()]
	grant := &pb.LeaseGrantRequest{TTL: grayLeaseTTL}
	lease, err := pb.NewLeaseClient(leader).LeaseGrant(ctx, grant)
	if err != nil {
		return fmt.Errorf("grant a lease: %w", err)
	}
	request := &pb.PutRequest{Key: []byte(s.leaseKey()), Lease: lease.ID}
	put, err := pb.NewKVClient(leader).Put(ctx, request)
	if err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	established := make(chan struct{}, 3)
	signal := func() { established <- struct{}{} }
	go func() {
		client.keepAlive(ctx, lease.ID, sync.OnceFunc(signal))
		t.log.Printf("%v: the renewals have ended", s)
		t.locked(func() { s.leaseLost = true })
	}()
	for prefix, w := range map[string]*grayWatch{busyPrefix: &s.busy, quietKey: &s.quiet} {
		w.revision = put.Header.Revision
		w.receivedAt = map[int64]time.Time{}
		created := sync.OnceFunc(signal)
		go func() {
			for ctx.Err() == nil && !w.compacted {
				watchCtx, cancel := context.WithCancel(ctx)
				err := client.watch(watchCtx, prefix, w.revision+1, func(r *pb.WatchResponse) {
					t.locked(func() { w.receive(r, time.Now()) })
					if r.Created {
						created()
					}
				})
				cancel()
				t.log.Printf("%v: the watch of %s has ended: %v", s, prefix, err)
				t.locked(func() { w.errors++ })
				sleep(ctx, 200*time.Millisecond)
			}
		}()
	}
	for range cap(established) {
		select {
		case <-established:
		case <-time.After(grayLeaseTTL * time.Second):
			return fmt.Errorf("%v: a watch or the first renewal timed out", s)
		}
	}
	t.streams = append(t.streams, s)
	return nil
}

func (w *grayWatch) receive(r *pb.WatchResponse, now time.Time) {
	if r.CompactRevision != 0 {
		w.compacted = true
	} else if len(r.Events) == 0 && !r.Created && !r.Canceled {
		w.revision = max(w.revision, r.GetHeader().GetRevision())
	}
	for _, event := range r.Events {
		w.revision = event.Kv.ModRevision
		w.receivedAt[w.revision] = now
	}
}

// assess compares the events with the times at which puts were acknowledged, by revision. A watch
// that stays open but delivers nothing is lost too. A missing event counts with its lag so far.
func (w *grayWatch) assess(puts map[int64]time.Time, now time.Time) (lag time.Duration, lost bool) {
	for revision, acknowledged := range puts {
		at, ok := w.receivedAt[revision]
		if !ok {
			at = now
			lost = true
		}
		lag = max(lag, at.Sub(acknowledged))
	}
	return lag, lost || w.compacted
}

// compactPastQuietWatches leaves the busy watches resumable, and the quiet ones only after a
// progress notification. That is their usual state in a cluster with automatic compaction.
func (t *grayTrial) compactPastQuietWatches(ctx context.Context) (err error) {
	leader := t.members[t.leader()]
	var revision int64
	for range 3 {
		// A compaction would cancel a new watcher that is still catching up.
		sleep(ctx, 150*time.Millisecond)
		revision, err = plainClient{leader}.put(ctx, busyPrefix, "")
		if err != nil {
			return err
		}
	}
	_, err = pb.NewKVClient(leader).Compact(ctx, &pb.CompactionRequest{Revision: revision})
	return err
}

// wakeQuietWatches puts quietKey through every member, as any of them may be unavailable.
func (t *grayTrial) wakeQuietWatches(ctx context.Context) {
	t.atAllMembers(ctx, t.fault.requestTimeout()-2*time.Second, func(ctx context.Context, member int) {
		revision, err := plainClient{t.members[member]}.put(ctx, quietKey, "")
		if err == nil {
			t.locked(func() { t.quietPuts[revision] = time.Now() })
		}
	})
}
