package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/entry"
)

// Format is the cluster's format version. What an entry means depends on it, never on what the software that applies it knows.
func (m *Machine) Format() format.Version { return m.format }

// Format is the machine's as of this view.
func (v *View) Format() format.Version { return v.format }

// formatAllows says whether the cluster's format version allows an envelope: what came with a later version has no effect before the raise to it. A
// raise is the first of its own version, and one to a version that is there already has no effect.
func (m *Machine) formatAllows(e *Envelope) bool {
	if e.Raise != 0 {
		return e.Raise > m.format
	}
	return entry.VersionOf(e) <= m.format
}

// setFormat makes a version the cluster's.
func (m *Machine) setFormat(to format.Version) {
	m.format = to
	m.store.AllowFiles(to >= format.ValueFiles)
}

// ClusterVersion is the version that the members have agreed to speak, empty while they have not.
func (m *Machine) ClusterVersion() string { return m.clusterVersion }

// Downgrade is the cluster's downgrade as requested by its operator.
type Downgrade struct {
	Enabled bool
	Target  string // version to go down to; empty when not enabled
}

var markSecondDowngrade = mark.Rare("a downgrade is refused at its place in the log, since one is enabled")

// setDowngrade enables a downgrade, or ends it. There is one at a time. (detcd 0.1.0 writes a second one over the first. As there is one version only to go down to, that
// comes to the same state.)
func (m *Machine) setDowngrade(r *membershippb.DowngradeInfoSetRequest) (*pb.DowngradeResponse, error) {
	if r.GetEnabled() && m.downgrade.Enabled {
		markSecondDowngrade.Hit()
		return nil, rpctypes.ErrGRPCDowngradeInProcess
	}
	m.downgrade = Downgrade{}
	if r.GetEnabled() {
		m.downgrade = Downgrade{Enabled: true, Target: r.GetVer()}
	}
	return &pb.DowngradeResponse{Header: m.header()}, nil
}

// Downgrade is the cluster's downgrade, if one is under way.
func (m *Machine) Downgrade() Downgrade { return m.downgrade }
