package offline

import (
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Recovered describes a new cluster that was created from a member's data.
type Recovered struct {
	DataSummary
	Member          port.MemberID
	Cluster, Before uint64       // new and old cluster ids
	Kept            []core.Peer  // the other members of the new cluster
	SetAsideDirs    []string     // where the old data was moved, if anywhere
	Compared        []Comparison // other members' directories
	ShortWAL        *ShortWAL    // nil if the WAL reaches its watermark
}

// Uncompared returns the warning about old members whose WALs were not compared.
func (r *Recovered) Uncompared() string {
	return Uncompared(r.Members, uint64(r.Member), r.Compared)
}

// InitialCluster is the --initial-cluster of the new cluster.
func (r *Recovered) InitialCluster() string {
	var entries []string
	for _, m := range r.Members {
		self := port.MemberID(m.ID) == r.Member
		kept := slices.IndexFunc(r.Kept, func(p core.Peer) bool { return uint64(p.ID) == m.ID })
		if kept >= 0 {
			m.Name = r.Kept[kept].Name
		}
		if self || kept >= 0 {
			for _, url := range m.PeerURLs {
				entries = append(entries, m.Name+"="+url)
			}
		}
	}
	return strings.Join(entries, ",")
}

// Recover creates a new cluster, with the id opts.Cluster, from the whole WAL. It does not modify
// the old data. It calls createDisks for the new data once the initial checks have passed.
func (d *Data) Recover(opts NewClusterOptions, others Others, createDisks func() (node.Ports, error)) (result Recovered, err error) {
	summary, err := verifyWAL(d.Log, d.LogAt)
	if err != nil {
		return result, d.withSalvageAdvice(err)
	}
	if err := d.checkNotCorrupt(summary.Identity); err != nil {
		return result, err
	}
	result.Member = port.MemberID(summary.Identity.Member)
	result.Before = summary.Identity.Cluster
	result.Cluster = opts.Cluster
	result.Compared, err = others.compare(d, summary.Identity, summary.End())
	if err != nil {
		return result, err
	}
	to, err := createDisks()
	if err != nil {
		return result, err
	}
	config := core.Config{ID: result.Member, ClusterID: result.Before, Limits: d.Limits,
		SegmentBytes: d.SegmentBytes}
	result.ShortWAL, err = readAllowingShortWAL(d.ports(), func(from node.Ports) (err error) {
		result.DataSummary, err = RecoverAsNew(config, from, opts, to)
		return err
	})
	if err != nil {
		return result, d.withSalvageAdvice(err)
	}
	isSelf := func(m logentry.MemberInfo) bool { return port.MemberID(m.ID) == result.Member }
	if self := slices.IndexFunc(result.Members, isSelf); self >= 0 && len(opts.PeerURLs) > 0 {
		result.Members[self].PeerURLs = opts.PeerURLs
	}
	for _, name := range opts.Keep {
		if m, err := result.FindMember(name); err == nil && port.MemberID(m.ID) != result.Member {
			result.Kept = append(result.Kept, core.Peer{ID: port.MemberID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}
	return result, nil
}
