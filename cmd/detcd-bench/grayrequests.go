package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// grayPace is the light load of one client.
type grayPace struct {
	request, poll time.Duration // intervals
	valueBytes    int
}

// paceOf gives clientv3 the load that README.md states. The other clients send less, so
// that trials can run in parallel.
func paceOf(client string) grayPace {
	if client == nameClientV3 {
		return grayPace{25 * time.Millisecond, 100 * time.Millisecond, 2 << 10}
	}
	return grayPace{100 * time.Millisecond, 250 * time.Millisecond, 256}
}

// bulkClient names the cell of the heavy load, which uses clientv3 with all endpoints.
const bulkClient = "load"

// bulkLoad is what a heavy row adds to the light load.
type bulkLoad struct {
	callers, valueBytes int
	// interval separates a caller's requests. With 0, the callers saturate the cluster.
	interval time.Duration
}

// heavyLoad comes in bursts, which fill the queues at little cost in CPU time.
var heavyLoad = bulkLoad{callers: 125, valueBytes: 1 << 10, interval: 250 * time.Millisecond}

// graySample is a request. It counts as failed until it has succeeded.
type graySample struct {
	due, end time.Time
	put, ok  bool
}

// atIntervals starts f in a goroutine once per interval. Unlike a ticker it skips none.
func atIntervals(
	ctx context.Context, begin time.Time, interval time.Duration, f func(n int, due time.Time),
) {
	for n := 0; ; n++ {
		due := begin.Add(time.Duration(n) * interval)
		sleep(ctx, time.Until(due))
		if ctx.Err() != nil {
			return
		}
		go f(n, due)
	}
}

// sendRequests is an open loop, so that a slow member does not get fewer requests.
func (t *grayTrial) sendRequests(ctx context.Context, name string, client grayClient) {
	pace := paceOf(name)
	atIntervals(ctx, t.begin.Add(-grayWarmUp), pace.request, func(n int, due time.Time) {
		key := fmt.Sprint("k/", rand.N(1000))
		var value string
		if n%2 == 0 {
			value = string(t.values(pace.valueBytes).next())
		} else if t.fault.coldReads {
			key = string(keyAt(rand.N(coldKeys)))
		}
		t.send(ctx, name, client, due, key, value)
	})
}

// send sends a put, or without a value a linearizable get. The latency and the deadline count from
// the time at which it was due, so that a late start hides nothing.
func (t *grayTrial) send(
	ctx context.Context, name string, client grayClient, due time.Time, key, value string,
) (ok bool) {
	s := &graySample{due: due, put: value != ""}
	if t.within(0, due) {
		t.locked(func() {
			t.samples[name] = append(t.samples[name], s)
			t.worstDelay = max(t.worstDelay, time.Since(due))
		})
	}
	callCtx, cancel := context.WithDeadline(ctx, due.Add(t.fault.requestTimeout()))
	defer cancel()
	var revision int64
	var err error
	method := "get"
	if s.put {
		method = "put"
		revision, err = client.put(callCtx, key, value)
	} else {
		err = client.get(callCtx, key)
	}
	end := time.Now()
	if err != nil && ctx.Err() == nil {
		t.log.Printf("%s: a %s failed after %v: %v", name, method, end.Sub(due), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s.end = end
	s.ok = err == nil
	if s.ok && s.put && strings.HasPrefix(key, busyPrefix) && t.within(0, end) {
		t.busyPuts[revision] = end
	}
	return s.ok
}

// poll reads one key, one request at a time. It reveals delays that fail no request.
func (t *grayTrial) poll(ctx context.Context, name string, client grayClient) {
	interval := paceOf(name).poll
	due := t.begin
	for due.Before(t.begin.Add(t.measure)) && ctx.Err() == nil {
		sleep(ctx, time.Until(due))
		// A long deadline invites a long delay, but one lost request must not end the polling.
		callCtx, cancel := context.WithTimeout(ctx, 30*time.Second)
		giveUp := time.AfterFunc(t.fault.requestTimeout(), cancel)
		err := client.get(callCtx, "polled")
		giveUp.Stop()
		cancel()
		if err == nil && t.within(graySettle, due) {
			t.locked(func() { t.polls[name]++ })
		}
		due = due.Add(max(interval, time.Since(due).Truncate(interval)))
	}
}

// startBulkLoad starts the heavy load and the fault's extra puts, on connections of their own.
func (t *grayTrial) startBulkLoad(ctx context.Context) error {
	client, unpin, err := dialStock(t.cluster.addrs)
	if err != nil {
		return err
	}
	unpin()
	if t.fault.extraPuts > 0 {
		interval := time.Second / time.Duration(t.fault.extraPuts)
		go atIntervals(ctx, time.Now(), interval, func(int, time.Time) {
			_, _ = client.put(ctx, "extra", string(t.values(256).next())) // only there to load the disks
		})
	}
	bulk := t.bulk()
	for caller := range bulk.callers {
		send := func(n int, due time.Time) {
			if !t.within(0, due) {
				return
			}
			key := "bulk/absent"
			var value string
			if (caller+n)%2 == 0 {
				key = fmt.Sprint("bulk/", caller)
				value = string(t.values(bulk.valueBytes).next())
			}
			ok := t.send(ctx, bulkClient, client, due, key, value)
			if !ok {
				sleep(ctx, 100*time.Millisecond) // or a closed loop would spin
			}
		}
		if bulk.interval > 0 {
			go atIntervals(ctx, t.begin, bulk.interval, send)
			continue
		}
		go func() {
			t.sleepUntil(ctx, 0)
			for n := 0; ctx.Err() == nil && t.within(0, time.Now()); n++ {
				send(n, time.Now())
			}
		}()
	}
	return nil
}
