package setup

import (
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
)

// pickRequestLimits draws the limits that members have for requests, far below production's, so that requests reach them. The workload knows them.
func (c *Setup) pickRequestLimits() {
	s := prng.New(c.Seed, "limits")
	c.Limits = call.DefaultLimits()
	c.Limits.MaxTxnOps, c.Limits.MaxRequestBytes = int(s.Between(4, 24)), int(s.Between(12<<10, 48<<10))
	c.Mix.TxnMost, c.Mix.RequestMost = c.Limits.MaxTxnOps, c.Limits.MaxRequestBytes
	if s.Permille(200) {
		c.Mix.Keys = 12 + s.Intn(20)
	}
	if prng.New(c.Seed, "large limits").Permille(150) {
		c.Limits = call.DefaultLimits() // the workload's largest requests are none then
	}
	b := &limitScaler{seed: c.Seed, scaleRate: 500}
	scale(b, "stream keys", &c.Limits.StreamKeys, 1, 10)
	scale(b, "stream bytes", &c.Limits.StreamBytes, 1, 1536<<10)
	scale(b, "snapshot bytes", &c.Limits.SnapshotBytes, 2<<10, 32<<10)
	c.pickQuota()
}

// pickQuota makes space scarce in some runs. The quota is so small that clients use it up, and so large that the cluster serves again once all keys are deleted.
func (c *Setup) pickQuota() {
	s := prng.New(c.Seed, "alarms")
	quota := s.Between(12<<10, 26<<10)
	if !s.Permille(200) || c.Lag.Rounds > 0 {
		return // who writes as fast as it can would do nothing but wait for room
	}
	c.Limits.QuotaBytes, c.Mix.Alarms = quota, true
	if !prng.New(c.Seed, "alarms that stay").Permille(300) {
		c.Node.AlarmQuota = quota
	}
}

// pickCorruptionAlarms has some of those runs know the alarm for corruption, too. While it is up nothing can be written, and no lease can end. So there are no clients that
// count on either.
func (c *Setup) pickCorruptionAlarms() {
	if c.Doubts = c.Mix.Alarms && prng.New(c.Seed, "doubts").Permille(500); c.Doubts {
		c.Holders, c.Lockers, c.Candidates = 0, 0, 0
	}
}

// HasQuota reports whether the quota is small enough for a run to use it up.
func (c *Setup) HasQuota() bool {
	return c.Mix.Alarms || c.Limits.QuotaBytes != call.DefaultLimits().QuotaBytes
}
