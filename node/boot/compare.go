package boot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// comparison matches --initial-cluster with a cluster's member list by peer URLs. Names are
// ignored, as a member may have been renamed.
type comparison struct {
	names    []string
	urls     map[string][]string   // by name
	matched  map[string]*pb.Member // by name; absent if no member has these URLs
	unlisted []*pb.Member          // members missing from --initial-cluster
	members  []*pb.Member
}

// compareMembers resolves host names only if the URLs do not match literally.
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

// differences describes how --initial-cluster differs from the member list.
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

// expectedFlag returns the correct value of --initial-cluster.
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
		// an unstarted member has no name; any will do
		add(cmp.Or(m.GetName(), fmt.Sprintf("member-%x", m.GetID())), m)
	}
	return strings.Join(entries, ",")
}

// formatMembers formats members for a message.
func formatMembers(members []*pb.Member) string {
	var entries []string
	for _, m := range members {
		name := m.GetName()
		if name == "" {
			name = "(not started)"
		}
		entries = append(entries, name+"="+strings.Join(m.GetPeerURLs(), ","))
	}
	return strings.Join(entries, " ")
}

// DiagnoseBootstrap diagnoses a bootstrap that cannot succeed, by querying the other initial
// members. It returns the reason and advice, or "" if no response shows a problem. empty means that
// this member has no data.
func (f *Flags) DiagnoseBootstrap(others Others, ident Identity, empty bool) string {
	self := slices.IndexFunc(ident.InitialMembers, func(p core.Peer) bool { return p.ID == ident.Self })
	isLostSelf := func(m *pb.Member) bool {
		return empty && self >= 0 && startedAtURLs(m, sorted(ident.InitialMembers[self].PeerURLs))
	}
	for _, p := range ident.InitialMembers {
		if p.ID == ident.Self {
			continue
		}
		for _, u := range p.PeerURLs {
			cluster, members, err := others.FetchMemberList(u)
			switch {
			case err != nil && cluster != 0 && cluster != ident.Cluster:
				// A peer that waits for this member has no member list yet.
				return fmt.Sprintf("%s belongs to cluster %x, but the local flags define cluster "+
					"%x: --initial-cluster or --initial-cluster-token (%q here) differs. All "+
					"initial members need the same, and an empty data directory after a change",
					u, cluster, ident.Cluster, f.InitialClusterToken)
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

// explainClusterMismatch names the flag that makes this member's cluster id differ from that of
// members. An initial member's id is derived from its URLs and the token.
func (f *Flags) explainClusterMismatch(ident Identity, members []*pb.Member) string {
	byName, names := map[string][]string{}, []string(nil)
	for _, p := range ident.InitialMembers {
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
		return port.MemberID(m.GetID()) == core.MemberIDFor(sorted(m.GetPeerURLs()), f.InitialClusterToken)
	})
	if !sameToken {
		return fmt.Sprintf("--initial-cluster-token differs: it is %q here, but that cluster was "+
			"bootstrapped with a different token", f.InitialClusterToken)
	}
	return "that cluster was bootstrapped with different members, and its membership has changed " +
		"since. " + joinAdvice
}
