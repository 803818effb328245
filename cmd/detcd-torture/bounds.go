package main

import (
	"context"
	"fmt"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
)

// What a member of detcd may hold when its clients have gone, beyond what one held before the first
// storm. The store is as large as it was then. So these bounds do not grow with time.
// README.md states them.
const (
	moreGoroutines  = 10
	moreDescriptors = 20
	moreHeapBytes   = 100 * mib
)

// Its disk may have three times what is stored, and this: 256 MiB for files of values, as
// docs/maintenance.md says, and the rest for the log. What --retain-log keeps comes on top.
const moreDiskBytes = (256 + 256) * mib

// noteHoldings takes the most that any member holds: a leader holds more than a follower.
func (r *run) noteHoldings() error {
	for _, m := range r.cluster.Members {
		h, err := m.Holdings()
		if err != nil {
			return err
		}
		r.first.Goroutines = max(r.first.Goroutines, h.Goroutines)
		r.first.Descriptors = max(r.first.Descriptors, h.Descriptors)
		r.first.HeapBytes = max(r.first.HeapBytes, h.HeapBytes)
	}
	return nil
}

// eachSoon waits until each member is within one of detcd's bounds. etcd promises none.
func (r *run) eachSoon(what string, within func(*cluster.Member) error) error {
	for _, m := range r.cluster.Members {
		if !r.server.Detcd {
			break
		}
		try := func(context.Context) error { return within(m) }
		err := load.Eventually(r.ctx, m.Name+" "+what, try)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) checkHoldings() error {
	most := r.first
	most.Goroutines += moreGoroutines
	most.Descriptors += moreDescriptors
	most.HeapBytes += moreHeapBytes
	return r.eachSoon("gives back what its clients needed", func(m *cluster.Member) error {
		h, err := m.Holdings()
		if h.Goroutines > most.Goroutines || h.Descriptors > most.Descriptors ||
			h.HeapBytes > most.HeapBytes {
			return fmt.Errorf("it has %s, and may have %s", tell(h), tell(most))
		}
		if err == nil {
			r.say("%s has %s; its files take %d MiB", m.Name, tell(h), m.DiskBytes()/mib)
		}
		return err
	})
}

func tell(h cluster.Holdings) string {
	return fmt.Sprintf("%d goroutines, %d descriptors and a heap of %d MiB",
		h.Goroutines, h.Descriptors, h.HeapBytes/mib)
}

func (r *run) checkDisks() error {
	return r.eachSoon("gives back its disk", func(m *cluster.Member) error {
		stored := r.status(m).GetDbSizeInUse()
		if bytes, most := m.DiskBytes(), 3*stored+moreDiskBytes+r.setup.keeps; bytes > most {
			return fmt.Errorf("its files take %d MiB. With %d MiB stored they may take %d MiB",
				bytes/mib, stored/mib, most/mib)
		}
		return nil
	})
}

// checkMemory stands in for a container, which only root could make.
func (r *run) checkMemory(m *cluster.Member) error {
	limited := r.server.Detcd && r.setup.memory > 0
	if _, peak := m.Memory(); limited && peak > r.setup.memory {
		return fmt.Errorf("%s has taken %d MiB of memory. With its limit of %d MiB, a container "+
			"would have killed it", m.Name, peak/mib, r.setup.memory/mib)
	}
	return nil
}
