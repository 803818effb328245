package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A load is the workload of the check commands: puts from concurrent clients.
type load struct {
	prefix             string
	keySize, valueSize int // bytes, excluding the prefix
	clients            int
	perSecond          int // target rate; 0: unlimited
	puts               int // total; 0: until the context is done
}

type loadResult struct {
	latencies []time.Duration // of successful puts
	elapsed   time.Duration
	failures  map[string]int // count by error text
}

// run sends puts until all are sent or ctx is done, and waits for those in flight.
func (l load) run(ctx context.Context, clients []*clientv3.Client, onPut func()) loadResult {
	keys := make(chan string, len(clients))
	result := loadResult{failures: map[string]int{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	value := strings.Repeat("\x00", l.valueSize)
	loadStart := time.Now()
	for _, c := range clients {
		wg.Go(func() {
			for key := range keys {
				start := time.Now()
				_, err := c.Put(context.WithoutCancel(ctx), key, value)
				latency := time.Since(start)
				mu.Lock()
				if err != nil {
					result.failures[err.Error()]++
				} else {
					result.latencies = append(result.latencies, latency)
				}
				mu.Unlock()
				onPut()
			}
		})
	}
	l.generateKeys(ctx, keys)
	wg.Wait()
	result.elapsed = time.Since(loadStart)
	return result
}

// generateKeys sends keys at the target rate.
func (l load) generateKeys(ctx context.Context, keys chan<- string) {
	defer close(keys)
	start := time.Now()
	for i := 0; l.puts == 0 || i < l.puts; i++ {
		var due <-chan time.Time
		if l.perSecond > 0 {
			due = time.After(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(l.perSecond))))
		} else {
			due = closedTimeChan
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
		}
		select {
		case <-ctx.Done():
			return
		case keys <- l.prefix + fmt.Sprintf("%0*x", l.keySize, rand.Uint64()):
		}
	}
}

// closedTimeChan is always ready to receive.
var closedTimeChan = func() chan time.Time {
	c := make(chan time.Time)
	close(c)
	return c
}()

// rate returns the successful puts per second.
func (r loadResult) rate() float64 { return float64(len(r.latencies)) / r.elapsed.Seconds() }

func (r loadResult) slowest() time.Duration {
	if len(r.latencies) == 0 {
		return 0
	}
	return slices.Max(r.latencies)
}

func (r loadResult) stddev() time.Duration {
	if len(r.latencies) == 0 {
		return 0
	}
	mean, squares := 0.0, 0.0
	for _, d := range r.latencies {
		mean += d.Seconds() / float64(len(r.latencies))
	}
	for _, d := range r.latencies {
		squares += (d.Seconds() - mean) * (d.Seconds() - mean)
	}
	return time.Duration(math.Sqrt(squares/float64(len(r.latencies))) * float64(time.Second))
}
