package setup

import (
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
)

// pickRequestLimits draws request limits far below production's, so that requests reach them. The
// workload knows them.
func (c *Setup) pickRequestLimits() {
	s := prng.New(c.Seed, "limits")
	c.Limits = call.DefaultLimits()
	c.Limits.MaxTxnOps, c.Limits.MaxRequestBytes = int(s.Between(4, 24)), int(s.Between(12<<10, 48<<10))
	c.Mix.TxnMost = c.Limits.MaxTxnOps
	c.Mix.RequestMost = c.Limits.MaxRequestBytes
	if s.Permille(200) {
		c.Mix.Keys = 12 + s.Intn(20)
	}
	if prng.New(c.Seed, "large limits").Permille(150) {
		// the workload's largest requests are then within the limits
		c.Limits = call.DefaultLimits()
	}
	b := &limitScaler{seed: c.Seed, scaleRate: 500}
	scale(b, "stream keys", &c.Limits.StreamKeys, 1, 10)
	scale(b, "stream bytes", &c.Limits.StreamBytes, 1, 1536<<10)
	scale(b, "snapshot bytes", &c.Limits.SnapshotBytes, 2<<10, 32<<10)
	c.pickQuota()
}

// pickQuota sets a quota in some runs. It is small enough for clients to exhaust, and large enough
// for the cluster to serve again once all keys are deleted.
func (c *Setup) pickQuota() {
	s := prng.New(c.Seed, "alarms")
	quota := s.Between(12<<10, 26<<10)
	if !s.Permille(200) || c.Lag.Rounds > 0 {
		return // the lag scenario's writers would only wait for space
	}
	c.Limits.QuotaBytes = quota
	c.Mix.Alarms = true
	if !prng.New(c.Seed, "alarms that stay").Permille(300) {
		c.Node.AlarmQuota = quota
	}
}

// pickCorruptionAlarms adds CORRUPT alarms to some runs with a quota. That alarm blocks writes and
// lease expiry, so it removes the clients that rely on them.
func (c *Setup) pickCorruptionAlarms() {
	c.Doubts = c.Mix.Alarms && prng.New(c.Seed, "doubts").Permille(500)
	if c.Doubts {
		c.Holders = 0
		c.Lockers = 0
		c.Candidates = 0
	}
}

// HasQuota reports whether the quota is small enough for a run to use it up.
func (c *Setup) HasQuota() bool {
	return c.Mix.Alarms || c.Limits.QuotaBytes != call.DefaultLimits().QuotaBytes
}
