//go:build !wasm || detcd_replay

package detcdtest

import (
	"github.com/detcd/detcd/sim/live"
)

// Member is one server of a cluster. Its faults last until [Member.Heal] or [Cluster.Heal].
type Member struct {
	cluster *Cluster
	index   int
}

// String returns the member's name in the timeline and the member list: m0, m1 and so on.
func (m *Member) String() string { return live.MemberName(m.index) }

// Kill ends the member's process and breaks its connections. Its disk is kept.
func (m *Member) Kill() { m.cluster.inject(KillMember, m.String()) }

// Restart begins a graceful restart, in the order of etcd's shutdown: the member refuses new calls,
// gives open ones up to 7 seconds, and transfers its leadership. [Cluster.Heal] waits for the end.
// It has no effect on a member that is down.
func (m *Member) Restart() { m.cluster.inject(RestartMember, m.String()) }

// Pause freezes the member. Its connections stay open, and nothing is answered.
func (m *Member) Pause() { m.cluster.inject(PauseMember, m.String()) }

// Partition cuts the member off from its peers. Clients still reach it.
func (m *Member) Partition() { m.cluster.inject(PartitionMember, m.String()) }

// Heal restarts, resumes and reconnects the member. It does not wait for it to catch up.
func (m *Member) Heal() { m.cluster.check(m.cluster.live.HealMember(m.String())) }
