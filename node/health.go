package node

import (
	"github.com/detcd/detcd/node/internal/health"
	"github.com/detcd/detcd/node/port"
)

type (
	// Health is a member's verdict on itself: whether it can serve clients, and if not, why.
	Health = health.Verdict
	// HealthCause is why a member is unhealthy.
	HealthCause = health.Cause
)

// The causes of a Health.
const (
	Healthy     = health.Healthy
	NoQuorum    = health.NoQuorum
	WALStalled  = health.WALStalled
	DiskFull    = health.DiskFull
	Lagging     = health.Lagging
	ReadStalled = health.ReadStalled
)

// HealthCauses lists the causes of an unhealthy verdict.
var HealthCauses = []HealthCause{NoQuorum, WALStalled, DiskFull, Lagging, ReadStalled}

// PeerHealth returns the members' verdicts on themselves, as far as recent heartbeats carried them.
// Call it within a turn.
func (m *Member) PeerHealth() map[port.MemberID]HealthCause { return m.health.PeerCauses() }
