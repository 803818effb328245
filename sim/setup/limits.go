package setup

import (
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/world/prng"
)

// pickRequestLimits draws request limits far below production's, so that requests reach them. The
// workload knows them.
func (se *Setup) pickRequestLimits() {
	s := prng.New(se.Seed, "limits")
	se.Limits = call.DefaultLimits()
	se.Limits.MaxTxnOps, se.Limits.MaxRequestBytes = int(s.Between(4, 24)), int(s.Between(12<<10, 48<<10))
	se.Mix.MaxTxn = se.Limits.MaxTxnOps
	se.Mix.MaxRequest = se.Limits.MaxRequestBytes
	if s.Permille(200) {
		se.Mix.Keys = 12 + s.Intn(20)
	}
	if prng.New(se.Seed, "large limits").Permille(150) {
		// With production's limits, even the workload's largest requests are accepted.
		se.Limits = call.DefaultLimits()
	}
	scaler := &limitScaler{seed: se.Seed, scaleRate: 500}
	scale(scaler, "stream keys", &se.Limits.StreamKeys, 1, 10)
	scale(scaler, "stream bytes", &se.Limits.StreamBytes, 1, 1536<<10)
	scale(scaler, "snapshot bytes", &se.Limits.SnapshotBytes, 2<<10, 32<<10)
	se.pickQuota()
}

// pickQuota sets a quota in some runs. It is small enough for clients to exhaust, and large enough
// for the cluster to serve again once all keys are deleted.
func (se *Setup) pickQuota() {
	s := prng.New(se.Seed, "alarms")
	quota := s.Between(12<<10, 26<<10)
	if !s.Permille(200) || se.Lag.Rounds > 0 {
		return // the lag scenario's writers would only wait for space
	}
	se.Limits.QuotaBytes = quota
	se.Node.QuotaBytes = quota
	se.Mix.Alarms = true
	if !prng.New(se.Seed, "alarms that stay").Permille(300) {
		se.Node.AlarmQuota = quota
	}
}

// pickCorruptionAlarms adds CORRUPT alarms to some runs with a quota. That alarm blocks writes and
// lease expiry, so it removes the clients that rely on them.
func (se *Setup) pickCorruptionAlarms() {
	se.CorruptAlarms = se.Mix.Alarms && prng.New(se.Seed, "doubts").Permille(500)
	if se.CorruptAlarms {
		se.Holders = 0
		se.Lockers = 0
		se.Candidates = 0
	}
}

// HasQuota reports whether the quota is small enough for a run to use it up.
func (se *Setup) HasQuota() bool {
	return se.Mix.Alarms || se.Limits.QuotaBytes != call.DefaultLimits().QuotaBytes
}
