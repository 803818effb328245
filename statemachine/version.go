package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Format returns the cluster's format version. It decides an entry's meaning; the build never does.
func (m *Machine) Format() format.Version { return m.format }

// Format is like Machine.Format.
func (v *View) Format() format.Version { return v.format }

// formatAllows reports whether the cluster's format version allows a proposal. A proposal of a
// later version has no effect, unless it is the upgrade itself. Nor does a repeated upgrade.
func (m *Machine) formatAllows(e *logentry.Proposal) bool {
	if e.Raise != 0 {
		return e.Raise > m.format
	}
	return logentry.VersionOf(e) <= m.format
}

func (m *Machine) setFormat(to format.Version) {
	m.format = to
	m.setTokenKey(m.auth.tokenKey)
	m.store.AllowFiles(to >= format.ValueFiles)
}

// ClusterVersion returns the etcd version that the members have agreed on, or "".
func (m *Machine) ClusterVersion() string { return m.clusterVersion }

// Downgrade is the cluster's downgrade as requested by its operator.
type Downgrade struct {
	Enabled bool
	Target  string // empty unless Enabled
}

var markSecondDowngrade = mark.Rare(
	"a downgrade is rejected at apply time, as one is already enabled")

// setDowngrade enables or cancels a downgrade. Only one may be enabled. detcd 0.1.0 overwrites the
// first with a second one, which gives the same state, as there is only one possible target.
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

// Downgrade returns the cluster's downgrade state.
func (m *Machine) Downgrade() Downgrade { return m.downgrade }
