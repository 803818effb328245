package main

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// observe follows a trial from the beginning of the fault, and returns its result.
func (t *grayTrial) observe(ctx context.Context) (r grayResult) {
	t.check(checkLeader, false)
	go atIntervals(ctx, t.begin, time.Second, func(int, time.Time) {
		leader := t.observeLeader(ctx)
		if leader >= 0 && time.Since(t.begin) >= t.measure {
			t.check(checkLeader, true)
		}
	})
	if t.measure > time.Minute {
		go t.compactPeriodically(ctx)
	}
	var observers sync.WaitGroup
	observers.Go(func() { r.Probes = t.runProbes(ctx) })
	t.sleepUntil(ctx, t.measure-2*time.Second)
	t.wakeQuietWatches(ctx)
	// The fault outlasts the last deadline, so that its end rescues no request.
	end := t.measure + t.fault.requestTimeout()
	t.sleepUntil(ctx, end-time.Second)
	t.findExpiredLeases(ctx)
	t.sleepUntil(ctx, end)
	observers.Wait()

	t.mu.Lock()
	defer t.mu.Unlock()
	r.Terms, r.LeaderChanges = countElections(t.leaders)
	if t.fault.equal {
		t.checks[checkStable] = r.Terms == 0
	}
	r.Checks = maps.Clone(t.checks)
	r.WorstDelay = t.worstDelay
	r.Cells = map[string]grayCell{}
	for client := range t.samples {
		r.Cells[client] = t.summarize(client, time.Now())
	}
	return r
}

func (t *grayTrial) check(name string, passed bool) {
	t.locked(func() { t.checks[name] = passed })
}

// observeLeader records each member's term and leader. It returns a member that claims to lead,
// or -1.
func (t *grayTrial) observeLeader(ctx context.Context) int {
	leader := -1
	t.atAllMembers(ctx, t.fault.requestTimeout(), func(ctx context.Context, member int) {
		s, err := pb.NewMaintenanceClient(t.members[member]).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.leaders[s.RaftTerm] == 0 {
			t.leaders[s.RaftTerm] = s.Leader
		}
		if s.Leader == s.Header.MemberId {
			leader = member
		}
	})
	return leader
}

// countElections takes the leader of each observed term, of which there must be one.
func countElections(leaders map[uint64]uint64) (newTerms, leaderChanges int) {
	terms := slices.Sorted(maps.Keys(leaders))
	last := leaders[terms[0]]
	for _, term := range terms {
		if leaders[term] != 0 && leaders[term] != last {
			last = leaders[term]
			leaderChanges++
		}
	}
	return int(terms[len(terms)-1] - terms[0]), leaderChanges
}

// compactPeriodically keeps a long trial below the quota.
func (t *grayTrial) compactPeriodically(ctx context.Context) {
	kv := pb.NewKVClient(t.members[1])
	for ctx.Err() == nil {
		r, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(quietKey), Serializable: true})
		sleep(ctx, 15*time.Second)
		if err == nil {
			_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: r.Header.Revision})
		}
		t.log.Printf("compaction: error %v", err)
	}
}

// findExpiredLeases catches the leases that a deposed leader still renews. Its reads are
// serializable, so they need no quorum.
func (t *grayTrial) findExpiredLeases(ctx context.Context) {
	t.atAllMembers(ctx, time.Second, func(ctx context.Context, member int) {
		r, err := pb.NewKVClient(t.members[member]).Range(ctx, &pb.RangeRequest{
			Key: []byte("lease/"), RangeEnd: []byte("lease0"), Serializable: true})
		if err != nil {
			return
		}
		for _, s := range t.streams {
			isLeased := func(kv *mvccpb.KeyValue) bool { return string(kv.Key) == s.leaseKey() }
			if !slices.ContainsFunc(r.Kvs, isLeased) {
				t.locked(func() { s.leaseLost = true })
			}
		}
	})
}

// exitedMembers returns the members that exited unexpectedly. Call it after fault injection ends.
func (t *grayTrial) exitedMembers() (members []int) {
	for i, exited := range t.cluster.exited {
		select {
		case exit := <-exited:
			t.log.Printf("member %d has exited: %v", i, exit)
			if !t.stopped[i] {
				members = append(members, i)
			}
		default:
		}
	}
	return members
}

// summarize returns a client's cell. The caller holds t.mu.
func (t *grayTrial) summarize(client string, now time.Time) grayCell {
	c := grayCell{Polls: t.polls[client], Lost: map[string][]int{}}
	if client != bulkClient {
		c.PollsDue = int((t.measure - graySettle) / paceOf(client).poll)
	}
	var latencies []time.Duration
	for _, s := range t.samples[client] {
		c.All.add(s)
		if !t.within(graySettle, s.due) {
			continue
		}
		c.Settled.add(s)
		end := s.end
		if end.IsZero() {
			end = now
		}
		latencies = append(latencies, end.Sub(s.due))
	}
	if len(latencies) > 0 {
		slices.Sort(latencies)
		c.Median = latencies[len(latencies)/2]
		c.P99 = latencies[len(latencies)*99/100]
	}
	for _, s := range t.streams {
		if s.client != client {
			continue
		}
		lag, busyLost := s.busy.assess(t.busyPuts, now)
		_, quietLost := s.quiet.assess(t.quietPuts, now)
		c.WatchLag = max(c.WatchLag, lag)
		c.WatchErrors += s.busy.errors + s.quiet.errors
		losses := map[string]bool{lostLease: s.leaseLost, lostBusy: busyLost, lostQuiet: quietLost}
		for kind, lost := range losses {
			if lost {
				c.Lost[kind] = append(c.Lost[kind], s.member)
			}
		}
	}
	return c
}
