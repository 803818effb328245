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
func (d *Data) Recover(how Refounding, others Others, fresh func() (node.Ports, error)) (done Recovered, err error) {
	about, err := verifyLog(d.Log, d.LogAt)
	if err != nil {
		return done, d.withIntact(err)
	}
	if err := d.trusted(about.Identity); err != nil {
		return done, err
	}
	done.Member, done.Before, done.Cluster = port.MemberID(about.Identity.Member), about.Identity.Cluster, how.Cluster
	if done.Compared, err = others.compare(d, about.Identity, about.End()); err != nil {
		return done, err
	}
	to, err := fresh()
	if err != nil {
		return done, err
	}
	config := node.Config{ID: done.Member, ClusterID: done.Before, Limits: d.Limits,
		SegmentBytes: d.SegmentBytes}
	done.Early, err = whatsThere(d.ports(), func(from node.Ports) (err error) {
		done.Remains, err = Refound(config, from, how, to)
		return err
	})
	if err != nil {
		return done, d.withIntact(err)
	}
	isSelf := func(m statemachine.MemberInfo) bool { return port.MemberID(m.ID) == done.Member }
	if self := slices.IndexFunc(done.Members, isSelf); self >= 0 && len(how.PeerURLs) > 0 {
		done.Members[self].PeerURLs = how.PeerURLs
	}
	for _, name := range how.Keep {
		if m, err := done.FindMember(name); err == nil && port.MemberID(m.ID) != done.Member {
			done.Kept = append(done.Kept, node.Peer{ID: port.MemberID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}
	return done, nil
}
