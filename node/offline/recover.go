package offline

import (
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Recovered is the start of a new cluster that was made of a member's data.
type Recovered struct {
	Remains
	Member          port.MemberID
	Cluster, Before uint64      // the new cluster's id, and the old one's
	Kept            []node.Peer // the other members of the new cluster
	Aside           []string    // where the old data is, if it was there
	Compared        []Versus    // the other directories that the data was compared with
	Early           *Early      // nil: the log goes as far as its member had written it
}

// Uncompared is that of the members of the old cluster.
func (r *Recovered) Uncompared() string {
	return Uncompared(r.Members, uint64(r.Member), r.Compared)
}

// InitialCluster is the --initial-cluster of the new cluster.
func (r *Recovered) InitialCluster() string {
	var list []string
	for _, m := range r.Members {
		self := port.MemberID(m.ID) == r.Member
		kept := slices.IndexFunc(r.Kept, func(p node.Peer) bool { return uint64(p.ID) == m.ID })
		if kept >= 0 {
			m.Name = r.Kept[kept].Name
		}
		if self || kept >= 0 {
			for _, url := range m.PeerURLs {
				list = append(list, m.Name+"="+url)
			}
		}
	}
	return strings.Join(list, ",")
}

// Recover makes the start of a new cluster of all that the log has. how.Cluster is the new
// cluster's id. The old data stays as it is. fresh makes the disks for the new data, once nothing
// speaks against it.
func (d *Data) Recover(opts Refounding, others Others, createDisks func() (node.Ports, error)) (result Recovered, err error) {
	summary, err := verifyWAL(d.Log, d.LogAt)
	if err != nil {
		return result, d.withSalvageAdvice(err)
	}
	if err := d.checkNotCorrupt(summary.Identity); err != nil {
		return result, err
	}
	result.Member, result.Before, result.Cluster = port.MemberID(summary.Identity.Member), summary.Identity.Cluster, opts.Cluster
	if result.Compared, err = others.compare(d, summary.Identity, summary.End()); err != nil {
		return result, err
	}
	to, err := createDisks()
	if err != nil {
		return result, err
	}
	config := node.Config{ID: result.Member, ClusterID: result.Before, Limits: d.Limits,
		SegmentBytes: d.SegmentBytes}
	result.Early, err = readAllowingShortWAL(d.ports(), func(from node.Ports) (err error) {
		result.Remains, err = Refound(config, from, opts, to)
		return err
	})
	if err != nil {
		return result, d.withSalvageAdvice(err)
	}
	isSelf := func(m statemachine.MemberInfo) bool { return port.MemberID(m.ID) == result.Member }
	if self := slices.IndexFunc(result.Members, isSelf); self >= 0 && len(opts.PeerURLs) > 0 {
		result.Members[self].PeerURLs = opts.PeerURLs
	}
	for _, name := range opts.Keep {
		if m, err := result.FindMember(name); err == nil && port.MemberID(m.ID) != result.Member {
			result.Kept = append(result.Kept, node.Peer{ID: port.MemberID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}
	return result, nil
}
