package boot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// What the flags say of the cluster, and what the cluster itself says.

// comparison pairs what --initial-cluster names with the members that a cluster has, by their peer URLs. Names do not count: a member may have another one by now.
type comparison struct {
	names    []string
	urls     map[string][]string   // by name
	matched  map[string]*pb.Member // by name; none: no member has these URLs
	unlisted []*pb.Member          // those that --initial-cluster does not name
	members  []*pb.Member
}

// compareMembers compares. Addresses are looked up only where the texts differ.
func (f *Flags) compareMembers(urls map[string][]string, names []string, members []*pb.Member) *comparison {
	c := &comparison{names: names, urls: urls, matched: map[string]*pb.Member{}, unlisted: members, members: members}
	for _, normalize := range []func([]string) []string{sorted, f.resolveURLs} {
		if len(c.unlisted) == 0 || len(c.matched) == len(names) {
			break
		}
		key := func(urls []string) string { return strings.Join(normalize(urls), " ") }
		unmatched := map[string]*pb.Member{}
		for _, m := range c.unlisted {
			unmatched[key(m.GetPeerURLs())] = m
		}
		for _, name := range names {
			if m := unmatched[key(urls[name])]; m != nil && c.matched[name] == nil {
				c.matched[name] = m
				c.unlisted = slices.DeleteFunc(slices.Clone(c.unlisted), func(o *pb.Member) bool { return o == m })
			}
		}
	}
	return c
}

// differences says how --initial-cluster differs from who the members are.
func (c *comparison) differences() (diffs []string) {
	for _, name := range c.names {
		if c.matched[name] == nil {
			diffs = append(diffs, fmt.Sprintf("it lists %s=%s, but no member has these peer URLs", name, strings.Join(c.urls[name], ",")))
		}
	}
	for _, m := range c.unlisted {
		diffs = append(diffs, "it lacks "+formatMembers([]*pb.Member{m}))
	}
	return diffs
}

// expectedFlag is what --initial-cluster has to be.
func (c *comparison) expectedFlag() string {
	var entries []string
	add := func(name string, m *pb.Member) {
		for _, u := range m.GetPeerURLs() {
			entries = append(entries, name+"="+u)
		}
	}
	for _, name := range c.names {
		add(name, c.matched[name])
	}
	for _, m := range c.unlisted {
		add(cmp.Or(m.GetName(), fmt.Sprintf("member-%x", m.GetID())), m) // one that has not started has no name yet; any will do
	}
	return strings.Join(entries, ",")
}

// formatMembers lists members for a person.
func formatMembers(members []*pb.Member) string {
	var list []string
	for _, m := range members {
		name := m.GetName()
		if name == "" {
			name = "(not started)"
		}
		list = append(list, name+"="+strings.Join(m.GetPeerURLs(), ","))
	}
	return strings.Join(list, " ")
}

// Misled asks at the addresses of the other founding members what there is by now. It says why, and what
// to do, where this member waits in vain for them. Empty: nobody says so. empty: this member has no data.
func (f *Flags) Misled(others Others, ident Identity, empty bool) string {
	self := slices.IndexFunc(ident.Founding, func(p node.Peer) bool { return p.ID == ident.Self })
	isLostSelf := func(m *pb.Member) bool {
		return empty && self >= 0 && startedAtURLs(m, sorted(ident.Founding[self].PeerURLs))
	}
	for _, p := range ident.Founding {
		if p.ID == ident.Self {
			continue
		}
		for _, u := range p.PeerURLs {
			cluster, members, err := others.Inquire(u)
			switch {
			case err != nil:
			case slices.ContainsFunc(members, isLostSelf):
				return fmt.Sprintf("%s belongs to cluster %x, in which this member has "+
					"participated: its data is lost; start it with --repair-from-peers%s"+seeReplace, u, cluster, f.repairCommandHint())
			case cluster != ident.Cluster:
				return fmt.Sprintf("%s belongs to cluster %x, but the local flags define cluster "+
					"%x: %s", u, cluster, ident.Cluster, f.explainClusterMismatch(ident, members))
			}
		}
	}
	return ""
}

// explainClusterMismatch says which flag makes another cluster of the one that has these members. The id
// of a founding member follows from its URLs and the token.
func (f *Flags) explainClusterMismatch(ident Identity, members []*pb.Member) string {
	byName, names := map[string][]string{}, []string(nil)
	for _, p := range ident.Founding {
		name := p.Name
		if name == "" {
			name = fmt.Sprintf("%x", uint64(p.ID))
		}
		byName[name], names = p.PeerURLs, append(names, name)
	}
	const joinAdvice = "To join a running cluster, add this member there (`detcdctl member add`), and " +
		"start it with an empty data directory and --initial-cluster-state=existing" + seeAdd
	if diffs := f.compareMembers(byName, names, members).differences(); len(diffs) > 0 {
		return "--initial-cluster differs: " + strings.Join(diffs, "; ") + ". " + joinAdvice
	}
	sameToken := slices.ContainsFunc(members, func(m *pb.Member) bool {
		return port.MemberID(m.GetID()) == node.MemberIDFor(sorted(m.GetPeerURLs()), f.InitialClusterToken)
	})
	if !sameToken {
		return fmt.Sprintf("--initial-cluster-token differs: it is %q here, but that cluster was "+
			"bootstrapped with a different token", f.InitialClusterToken)
	}
	return "that cluster was bootstrapped with different members, and its membership has changed " +
		"since. " + joinAdvice
}
