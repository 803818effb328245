package main

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Each power of two has subBuckets buckets, so the error is at most 1/32, about 3 %.
const (
	subBits    = 5
	subBuckets = 1 << subBits
)

// histogram counts durations in exponentially growing buckets. It is safe for concurrent use.
type histogram struct {
	counts [(64 - subBits + 1) * subBuckets]atomic.Uint32
}

func bucketOf(d time.Duration) int {
	v := uint64(max(d, 0))
	if v < subBuckets {
		return int(v)
	}
	shift := bits.Len64(v) - subBits - 1
	return (shift+1)<<subBits + int(v>>shift) - subBuckets
}

// bucketMidpoint returns the midpoint of bucket i.
func bucketMidpoint(i int) time.Duration {
	if i < subBuckets {
		return time.Duration(i)
	}
	shift := i>>subBits - 1
	low := uint64(i&(subBuckets-1)+subBuckets) << shift
	return time.Duration(low + (uint64(1)<<shift)/2)
}

func (h *histogram) record(d time.Duration) { h.counts[bucketOf(d)].Add(1) }

// add merges o into h.
func (h *histogram) add(o *histogram) {
	for i := range o.counts {
		if n := o.counts[i].Load(); n != 0 {
			h.counts[i].Add(n)
		}
	}
}

func (h *histogram) total() (n uint64) {
	for i := range h.counts {
		n += uint64(h.counts[i].Load())
	}
	return n
}

// quantile returns the q-quantile (0 to 1) of the recorded durations, or 0 if there are none.
func (h *histogram) quantile(q float64) time.Duration {
	total := h.total()
	if total == 0 {
		return 0
	}
	rank := max(uint64(q*float64(total)+0.5), 1)
	var seen uint64
	last := 0
	for i := range h.counts {
		n := uint64(h.counts[i].Load())
		if n == 0 {
			continue
		}
		seen += n
		last = i
		if seen >= rank {
			break
		}
	}
	return bucketMidpoint(last)
}
