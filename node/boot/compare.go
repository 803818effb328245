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
	names  []string
	urls   map[string][]string   // by name
	member map[string]*pb.Member // by name; none: no member has these URLs
	lacks  []*pb.Member          // those that --initial-cluster does not name
	all    []*pb.Member
}

// compareMembers compares. Addresses are looked up only where the texts differ.
func (f *Flags) compareMembers(urls map[string][]string, names []string, members []*pb.Member) *comparison {
	c := &comparison{names: names, urls: urls, member: map[string]*pb.Member{}, lacks: members, all: members}
	for _, form := range []func([]string) []string{sorted, f.resolved} {
		if len(c.lacks) == 0 || len(c.member) == len(names) {
			break
		}
		key := func(urls []string) string { return strings.Join(form(urls), " ") }
		left := map[string]*pb.Member{}
		for _, m := range c.lacks {
			left[key(m.GetPeerURLs())] = m
		}
		for _, name := range names {
			if m := left[key(urls[name])]; m != nil && c.member[name] == nil {
				c.member[name] = m
				c.lacks = slices.DeleteFunc(slices.Clone(c.lacks), func(o *pb.Member) bool { return o == m })
			}
		}
	}
	return c
}

// differs says how --initial-cluster differs from who the members are.
func (c *comparison) differs() (all []string) {
	for _, name := range c.names {
		if c.member[name] == nil {
			all = append(all, fmt.Sprintf("it lists %s=%s, but no member has these peer URLs", name, strings.Join(c.urls[name], ",")))
		}
	}
	for _, m := range c.lacks {
		all = append(all, "it lacks "+describe([]*pb.Member{m}))
	}
	return all
}

// right is what --initial-cluster has to be.
func (c *comparison) right() string {
	var all []string
	add := func(name string, m *pb.Member) {
		for _, u := range m.GetPeerURLs() {
			all = append(all, name+"="+u)
		}
	}
	for _, name := range c.names {
		add(name, c.member[name])
	}
	for _, m := range c.lacks {
		add(cmp.Or(m.GetName(), fmt.Sprintf("member-%x", m.GetID())), m) // one that has not started has no name yet; any will do
	}
	return strings.Join(all, ",")
}

// describe lists members for a person.
func describe(members []*pb.Member) string {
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
func (f *Flags) Misled(others Others, who Identity, empty bool) string {
	self := slices.IndexFunc(who.Founding, func(p node.Peer) bool { return p.ID == who.Self })
	lost := func(m *pb.Member) bool { return empty && self >= 0 && lived(m, sorted(who.Founding[self].PeerURLs)) }
	for _, p := range who.Founding {
		if p.ID == who.Self {
			continue
		}
		for _, u := range p.PeerURLs {
			cluster, members, err := others.Inquire(u)
			switch {
			case err != nil:
			case slices.ContainsFunc(members, lost):
				return fmt.Sprintf("%s belongs to cluster %x, in which this member has "+
					"participated: its data is lost; start it with --repair-from-peers%s"+seeReplace, u, cluster, f.command())
			case cluster != who.Cluster:
				return fmt.Sprintf("%s belongs to cluster %x, but the local flags define cluster "+
					"%x: %s", u, cluster, who.Cluster, f.foundingDiffers(who, members))
			}
		}
	}
	return ""
}

// foundingDiffers says which flag makes another cluster of the one that has these members. The id
// of a founding member follows from its URLs and the token.
func (f *Flags) foundingDiffers(who Identity, members []*pb.Member) string {
	byName, names := map[string][]string{}, []string(nil)
	for _, p := range who.Founding {
		name := p.Name
		if name == "" {
			name = fmt.Sprintf("%x", uint64(p.ID))
		}
		byName[name], names = p.PeerURLs, append(names, name)
	}
	const joins = "To join a running cluster, add this member there (`detcdctl member add`), and " +
		"start it with an empty data directory and --initial-cluster-state=existing" + seeAdd
	if differs := f.compareMembers(byName, names, members).differs(); len(differs) > 0 {
		return "--initial-cluster differs: " + strings.Join(differs, "; ") + ". " + joins
	}
	sameToken := slices.ContainsFunc(members, func(m *pb.Member) bool {
		return port.MemberID(m.GetID()) == node.MemberIDFor(sorted(m.GetPeerURLs()), f.InitialClusterToken)
	})
	if !sameToken {
		return fmt.Sprintf("--initial-cluster-token differs: it is %q here, but that cluster was "+
			"bootstrapped with a different token", f.InitialClusterToken)
	}
	return "that cluster was bootstrapped with different members, and its membership has changed " +
		"since. " + joins
}
