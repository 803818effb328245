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

// NewPlan checks a setting against the members in --initial-cluster.
func NewPlan(s Setting, self string, cluster []core.Peer) (*Plan, error) {
	p := &Plan{Setting: s, Self: self}
	for _, m := range cluster {
		p.Cluster = append(p.Cluster, core.Peer{Name: m.Name, PeerURLs: m.PeerURLs})
	}
	slices.SortFunc(p.Cluster, func(a, b core.Peer) int { return cmp.Compare(a.Name, b.Name) })
	for _, name := range s.Members {
		if p.URLs(name) == nil {
			return nil, fmt.Errorf("members= of the recovery lists %q, which is not in "+
				"--initial-cluster: correct one of them", name)
		}
	}
	digest := sha256.New()
	fmt.Fprintf(digest, "%q %q %q %t %q %q %d %d %d", s.Name, s.From, s.Members, s.KeepRevisions,
		s.Series, s.Branch, s.Revision, s.Index, s.Time.UnixMilli())
	for _, m := range p.Cluster {
		fmt.Fprintf(digest, " %q %q", m.Name, m.PeerURLs)
	}
	p.Digest = fmt.Sprintf("%.16x", digest.Sum(nil))
	return p, nil
}

// URLs returns a member's peer URLs in --initial-cluster, or nil.
func (p *Plan) URLs(name string) []string {
	for _, m := range p.Cluster {
		if m.Name == name {
			return m.PeerURLs
		}
	}
	return nil
}

// lists reports whether the recovery needs a member of --initial-cluster.
func (p *Plan) lists(name string) bool {
	return p.Members == nil || slices.Contains(p.Members, name)
}
