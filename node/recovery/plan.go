package recovery

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/core"
)

// Plan is a Setting together with one member's flags.
type Plan struct {
	Setting
	// Self is this member's name.
	Self string
	// Cluster has the names and peer URLs in --initial-cluster, by name. They are the new cluster.
	Cluster []core.Peer
	// Digest is equal among members that can recover together.
	Digest string
}

// NewPlan combines a setting with the members in --initial-cluster.
func NewPlan(s Setting, self string, cluster []core.Peer) *Plan {
	p := &Plan{Setting: s, Self: self}
	for _, m := range cluster {
		p.Cluster = append(p.Cluster, core.Peer{Name: m.Name, PeerURLs: m.PeerURLs})
	}
	slices.SortFunc(p.Cluster, func(a, b core.Peer) int { return cmp.Compare(a.Name, b.Name) })
	digest := sha256.New()
	fmt.Fprint(digest, s.ID())
	for _, m := range p.Cluster {
		fmt.Fprintf(digest, " %q %q", m.Name, m.PeerURLs)
	}
	p.Digest = fmt.Sprintf("%.16x", digest.Sum(nil))
	return p
}

// lists reports whether the recovery needs a member of --initial-cluster.
func (p *Plan) lists(name string) bool {
	return p.Members == nil || slices.Contains(p.Members, name)
}
