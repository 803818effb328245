package effect

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// toggle starts an effect without a value. set receives whether the target has any.
func (t *Table) toggle(target Target, set func(on bool)) Handle {
	return start(t, target, true, func(all []bool) { set(len(all) > 0) })
}

// strongest starts an effect of which the highest level counts. set receives 0 without any.
func strongest[T ~int | ~int64 | ~uint8](t *Table, target Target, level T, set func(T)) Handle {
	return start(t, target, level, func(all []T) { set(slices.Max(append(all, 0))) })
}

// Global starts an effect that belongs to no host. set receives whether any of that name is active.
func (t *Table) Global(name string, set func(on bool)) Handle {
	return t.toggle(Target{Kind: global, Part: name}, set)
}

// HoldDown marks a host that must not start. restart is called when its last hold ends.
func (t *Table) HoldDown(h *world.Host, restart func()) Handle {
	return t.toggle(Target{Kind: Down, Host: h}, func(on bool) {
		if !on {
			t.world.After(0, world.Fault, restart) // after the rest of a Heal
		}
	})
}

// Pause stops the running process of a host, as SIGSTOP does.
func (t *Table) Pause(h *world.Host) Handle { return t.pause(h, h.Pause, func() {}) }

// Suspend is Pause with a stopped monotonic clock. It calls resumed at the end.
func (t *Table) Suspend(h *world.Host, resumed func()) Handle {
	return t.pause(h, h.Suspend, resumed)
}

func (t *Table) pause(h *world.Host, stop, resumed func()) Handle {
	epoch := h.Epoch()
	stop()
	return t.toggle(Target{Kind: Paused, Host: h, Part: epoch}, func(on bool) {
		if !on && h.Epoch() == epoch && h.Paused() {
			h.Resume()
			resumed()
		}
	})
}

// SlowDisk sets the latency of a host's disks, in percent of the normal one.
func (t *Table) SlowDisk(h *world.Host, percent int) Handle {
	return strongest(t, Target{Kind: SlowDisk, Host: h}, percent, func(percent int) {
		h.SetSlowness(cmp.Or(percent, 100))
	})
}

// SlowLane is SlowDisk for one of a host's I/O queues.
func (t *Table) SlowLane(h *world.Host, lane, percent int) Handle {
	return strongest(t, Target{Kind: SlowLane, Host: h, Part: lane}, percent, func(percent int) {
		h.SetLaneSlowness(lane, percent)
	})
}

// StallLane makes one of a host's I/O queues hang.
func (t *Table) StallLane(h *world.Host, lane int) Handle {
	return t.toggle(Target{Kind: StalledLane, Host: h, Part: lane}, func(on bool) {
		h.SetLaneStalled(lane, on)
	})
}

// FillDisk limits a disk to its present size, plus free bytes.
func (t *Table) FillDisk(h *world.Host, name string, free int64) Handle {
	d := h.Disk(name)
	return start(t, Target{Kind: FullDisk, Host: h, Part: name}, d.Used()+free, func(sizes []int64) {
		d.Drain()
		if len(sizes) > 0 {
			d.Fill(slices.Min(sizes) - d.Used())
		}
	})
}

// FailSync fails a disk's next fsync, or with large the next one that covers several sectors.
func (t *Table) FailSync(h *world.Host, name string, large bool) Handle {
	d := h.Disk(name)
	return start(t, Target{FailingDisk, h, nil, name + " sync"}, large, func(all []bool) {
		d.FailSyncs(min(len(all), 1))
		if len(all) > 0 && !slices.Contains(all, false) {
			d.FailLargeSync()
		}
	})
}

// FailWrite fails a disk's next write.
func (t *Table) FailWrite(h *world.Host, name string) Handle {
	target := Target{Kind: FailingDisk, Host: h, Part: name + " write"}
	return strongest(t, target, 1, h.Disk(name).FailWrites)
}

// FailRandomly fails a share of the operations that change a disk.
func (t *Table) FailRandomly(h *world.Host, name string, permille int) Handle {
	return strongest(t, Target{Kind: FailingDisk, Host: h, Part: name}, permille, func(rate int) {
		h.Disk(name).ErrorRate = rate
	})
}

// FailSites fails the operations of a host's lanes for which fails returns true.
func (t *Table) FailSites(h *world.Host, name string, fails func(world.Site) bool) Handle {
	d, target := h.Disk(name), Target{Kind: FailingDisk, Host: h, Part: name + " sites"}
	return start(t, target, fails, func(all []func(world.Site) bool) {
		d.FailSite = nil
		if len(all) > 0 {
			d.FailSite = func(s world.Site) bool {
				return slices.ContainsFunc(all, func(f func(world.Site) bool) bool { return f(s) })
			}
		}
	})
}

// Cut drops all messages in one direction.
func (t *Table) Cut(from, to *world.Host) Handle {
	t.world.Net().Block(from, to)
	// The network counts cuts itself, so each one is a target of its own.
	return t.toggle(Target{CutLink, from, to, new(int)}, func(on bool) {
		if !on {
			t.world.Net().Unblock(from, to)
		}
	})
}

// Isolate cuts a host off from all hosts that exist now.
func (t *Table) Isolate(h *world.Host) (cuts Handle) {
	for _, other := range t.world.Hosts() {
		if other != h {
			cuts = slices.Concat(cuts, t.Cut(h, other), t.Cut(other, h))
		}
	}
	return cuts
}

// Degrade drops, duplicates, reorders and delays messages. The worst of each setting counts.
func (t *Table) Degrade(from, to *world.Host, linkConditions world.LinkConditions) Handle {
	return start(t, Target{LossyLink, from, to, nil}, linkConditions, func(all []world.LinkConditions) {
		worst := *t.baseline
		for _, w := range all {
			worst.Loss = max(worst.Loss, w.Loss)
			worst.Repeat = max(worst.Repeat, w.Repeat)
			worst.Reorder = max(worst.Reorder, w.Reorder)
			worst.Tail = max(worst.Tail, w.Tail)
			worst.MinDelay = max(worst.MinDelay, w.MinDelay)
			worst.MaxDelay = max(worst.MaxDelay, w.MaxDelay)
			worst.DelayTail = max(worst.DelayTail, w.DelayTail)
			worst.BulkBytesPerSecond = min(worst.BulkBytesPerSecond, w.BulkBytesPerSecond)
		}
		t.world.Net().SetConditionsOf(from, to, worst)
	})
}

// SetBaseline changes the condition of all links, below their effects.
func (t *Table) SetBaseline(linkConditions world.LinkConditions) (undo func()) {
	previous := *t.baseline
	*t.baseline = linkConditions
	t.world.Net().SetConditions(linkConditions)
	for _, e := range t.active {
		if e.Kind == LossyLink {
			e.update()
		}
	}
	return func() { t.SetBaseline(previous) }
}

// Corrupt flips bits in a share of a link's messages.
func (t *Table) Corrupt(from, to *world.Host, permille int) Handle {
	return strongest(t, Target{NoisyLink, from, to, nil}, permille, func(rate int) {
		t.world.Net().SetNoise(from, to, rate)
	})
}

// Delay adds latency to one class of a link's messages.
func (t *Table) Delay(from, to *world.Host, class port.Class, by time.Duration) Handle {
	return strongest(t, Target{SlowLink, from, to, class}, by, func(by time.Duration) {
		t.world.Net().SetLinkDelay(from, to, class, by)
	})
}

// FailDials makes new connections from one host to another fail.
func (t *Table) FailDials(ways *world.Routes, from, to *world.Host, how world.RouteState) Handle {
	return strongest(t, Target{Undialable, from, to, nil}, how, func(how world.RouteState) {
		ways.SetState(from, to, how)
	})
}
