package main

import (
	"context"
	"fmt"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
)

// These limit how far a detcd member may exceed the baseline after its clients have disconnected.
// The store is as large as at the baseline, so the limits do not grow with time. README.md states
// them.
const (
	maxExtraGoroutines  = 10
	maxExtraDescriptors = 20
	maxExtraHeapBytes   = 100 * mib
)

// maxExtraDiskBytes is allowed on top of three times the stored data and --retain-log: 256 MiB for
// value files (see docs/maintenance.md), and the rest for the WAL.
const maxExtraDiskBytes = (256 + 256) * mib

// recordBaseline records the maximum over all members, as a leader uses more than a follower.
func (r *run) recordBaseline() error {
	for _, m := range r.cluster.Members {
		h, err := m.ResourceUsage()
		if err != nil {
			return err
		}
		r.baseline.Goroutines = max(r.baseline.Goroutines, h.Goroutines)
		r.baseline.Descriptors = max(r.baseline.Descriptors, h.Descriptors)
		r.baseline.HeapBytes = max(r.baseline.HeapBytes, h.HeapBytes)
	}
	return nil
}

// awaitEachMember retries check on each member until it passes. It skips etcd, which has no such
// guarantees.
func (r *run) awaitEachMember(desc string, check func(*cluster.Member) error) error {
	for _, m := range r.cluster.Members {
		if !r.server.Detcd {
			break
		}
		attempt := func(context.Context) error { return check(m) }
		err := load.Eventually(r.ctx, m.Name+" "+desc, attempt)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) checkLeaks() error {
	limit := r.baseline
	limit.Goroutines += maxExtraGoroutines
	limit.Descriptors += maxExtraDescriptors
	limit.HeapBytes += maxExtraHeapBytes
	return r.awaitEachMember("releases its clients' resources", func(m *cluster.Member) error {
		h, err := m.ResourceUsage()
		if h.Goroutines > limit.Goroutines || h.Descriptors > limit.Descriptors ||
			h.HeapBytes > limit.HeapBytes {
			return fmt.Errorf("it has %s; the limit is %s", formatResources(h), formatResources(limit))
		}
		if err == nil {
			r.logf("%s has %s; its files take %d MiB", m.Name, formatResources(h), m.DiskBytes()/mib)
		}
		return err
	})
}

func formatResources(h cluster.ResourceUsage) string {
	return fmt.Sprintf("%d goroutines, %d descriptors and a heap of %d MiB",
		h.Goroutines, h.Descriptors, h.HeapBytes/mib)
}

func (r *run) checkDiskUsage() error {
	return r.awaitEachMember("reclaims disk space", func(m *cluster.Member) error {
		stored := r.status(m).GetDbSizeInUse()
		if bytes, limit := m.DiskBytes(), 3*stored+maxExtraDiskBytes+r.setup.retainLog; bytes > limit {
			return fmt.Errorf("its files take %d MiB. With %d MiB stored the limit is %d MiB",
				bytes/mib, stored/mib, limit/mib)
		}
		return nil
	})
}

// checkMemory emulates a container's memory limit, as creating a container needs root.
func (r *run) checkMemory(m *cluster.Member) error {
	limited := r.server.Detcd && r.setup.memoryLimit > 0
	if _, peak := m.Memory(); limited && peak > r.setup.memoryLimit {
		return fmt.Errorf("%s used %d MiB of memory. With its limit of %d MiB, a container "+
			"would have killed it", m.Name, peak/mib, r.setup.memoryLimit/mib)
	}
	return nil
}
