package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// meter measures the processes of one contender.
type meter interface {
	// usage returns their total CPU time and RSS.
	usage() (cpu time.Duration, rss uint64, err error)
	pids() []int
}

var _ meter = (*cluster)(nil)

// cpuTimes returns the CPU time that the servers and this process have used so far.
func cpuTimes(m meter) (server, client time.Duration, err error) {
	if server, _, err = m.usage(); err != nil {
		return 0, 0, err
	}
	client, _, err = usage(os.Getpid())
	return server, client, err
}

// peakInterval is the sampling interval for RSS. Where the kernel tracks the peak, the result is
// exact.
const peakInterval = 5 * time.Millisecond

// peakMeter measures the peak RSS of each process.
type peakMeter struct {
	pids          []int
	kernelTracked []bool // the kernel's peak was reset at the start
	sampledPeak   []uint64
	quit          chan struct{}
	done          chan struct{}
	once          sync.Once
}

func startPeakMeter(m meter) *peakMeter {
	p := &peakMeter{pids: m.pids(), quit: make(chan struct{}), done: make(chan struct{})}
	p.sampledPeak = make([]uint64, len(p.pids))
	for _, pid := range p.pids {
		p.kernelTracked = append(p.kernelTracked, resetPeak(pid) == nil)
	}
	go func() {
		defer close(p.done)
		for {
			for i, pid := range p.pids {
				if _, rss, err := usage(pid); err == nil { // stop reports an exited process
					p.sampledPeak[i] = max(p.sampledPeak[i], rss)
				}
			}
			select {
			case <-p.quit:
				return
			case <-time.After(peakInterval):
			}
		}
	}()
	return p
}

// stop stops sampling and returns the sum of the processes' peaks.
func (p *peakMeter) stop() (sum uint64, err error) {
	p.once.Do(func() { close(p.quit) })
	<-p.done
	for i, pid := range p.pids {
		peak := p.sampledPeak[i]
		if p.kernelTracked[i] {
			kernelPeak, err := peakMemory(pid)
			if err != nil {
				return 0, err
			}
			peak = max(peak, kernelPeak)
		}
		sum += peak
	}
	return sum, nil
}

// settledMemory waits until the total RSS is stable, and returns it. After maxWait it returns the
// current value.
func settledMemory(ctx context.Context, m meter) (uint64, error) {
	const (
		stableFor = time.Second
		maxWait   = 10 * time.Second
		tolerance = 1 << 20
	)
	var low, high uint64
	begin := time.Now()
	stableSince := begin
	for {
		_, rss, err := m.usage()
		if err != nil {
			return 0, err
		}
		if low, high = min(low, rss), max(high, rss); high-low > tolerance {
			low, high, stableSince = rss, rss, time.Now()
		}
		if now := time.Now(); now.Sub(stableSince) >= stableFor || now.Sub(begin) >= maxWait || ctx.Err() != nil {
			return rss, ctx.Err()
		}
		sleep(ctx, 20*time.Millisecond)
	}
}

// settledRevision reads the revision linearizably from every member. All must agree, so no writes
// may be in flight.
func settledRevision(ctx context.Context, addrs []string) (revision int64, err error) {
	for i, addr := range addrs {
		conn, err := connect(addr)
		if err != nil {
			return 0, err
		}
		r, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
		if err = errors.Join(err, conn.Close()); err != nil {
			return 0, err
		}
		if memberRevision := r.GetHeader().GetRevision(); i == 0 {
			revision = memberRevision
		} else if memberRevision != revision {
			return 0, fmt.Errorf("members are at revisions %d and %d with no writes in flight", revision, memberRevision)
		}
	}
	return revision, nil
}
