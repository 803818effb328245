package node

import (
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/port"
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
var HealthCauses = []health.Cause{NoQuorum, WALStalled, DiskFull, Lagging, ReadStalled}

// PeerHealth returns the members' verdicts on themselves, as far as recent heartbeats carried them.
// Call it within a turn.
func (m *Member) PeerHealth() map[port.MemberID]health.Cause { return m.health.PeerCauses() }
