package boot

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// InitialMembers derives the initial members and their ids from the flags. It checks that this
// member is among them, with its advertised URLs. Its errors use etcd's words.
func (f *Flags) InitialMembers() (ident Identity, err error) {
	byName, names, err := f.parseInitialCluster()
	if err != nil {
		return ident, err
	}
	if err := f.checkAdvertised(byName[f.Name]); err != nil {
		return ident, err
	}
	if err := f.checkDistinct(byName); err != nil {
		return ident, err
	}
	var ids []port.MemberID
	for _, name := range names {
		urls := byName[name]
		p := core.Peer{ID: core.MemberIDFor(urls, f.InitialClusterToken), Name: name, PeerURLs: urls}
		if name == f.Name {
			ident.Self = p.ID
		}
		ids = append(ids, p.ID)
		ident.InitialMembers = append(ident.InitialMembers, p)
	}
	if f.Discovered {
		clearNames(ident.InitialMembers)
	}
	slices.SortFunc(ident.InitialMembers, func(a, b core.Peer) int { return cmp.Compare(a.ID, b.ID) })
	ident.Cluster = core.ClusterIDFor(ids)
	return ident, nil
}

// parseInitialCluster parses --initial-cluster, which must name this member.
func (f *Flags) parseInitialCluster() (byName map[string][]string, names []string, err error) {
	byName, names, err = parseCluster(f.InitialCluster)
	switch _, ok := byName[f.Name]; {
	case err != nil:
		return nil, nil, err
	case len(names) == 0:
		return nil, nil, errors.New("initial cluster unset and no discovery endpoints found")
	case !ok:
		return nil, nil, fmt.Errorf("couldn't find local name %q in the initial cluster configuration: set --name (ETCD_NAME) to this member's name, which is one of %s",
			f.Name, strings.Join(names, ", "))
	}
	return byName, names, nil
}

// checkDistinct refuses a URL that belongs to two members.
func (f *Flags) checkDistinct(byName map[string][]string) error {
	seen := map[string]bool{}
	for _, urls := range byName {
		for _, u := range urls {
			if seen[u] {
				return fmt.Errorf("initial cluster %s has duplicate url", f.InitialCluster)
			}
			seen[u] = true
		}
	}
	return nil
}

// clearNames erases the names of members found by DNS discovery. Each knows only its own name, but
// all logs must begin with the same entries. The members publish their names later.
func clearNames(peers []core.Peer) {
	for i := range peers {
		peers[i].Name = ""
	}
}

// parseCluster parses name=URL,name=URL,…. A name is repeated for each URL of its member. It
// returns the names in order of first appearance, and sorted URLs.
func parseCluster(text string) (byName map[string][]string, names []string, err error) {
	byName = map[string][]string{}
	for _, entry := range strings.Split(text, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		name, address, found := strings.Cut(entry, "=")
		if !found || name == "" || address == "" {
			return nil, nil, fmt.Errorf("empty URL given for %q", name)
		}
		u, err := url.Parse(address)
		if err != nil {
			return nil, nil, err
		}
		if u.Scheme != "http" && u.Scheme != "https" && u.Scheme != "unix" && u.Scheme != "unixs" {
			return nil, nil, fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", address)
		}
		if _, ok := byName[name]; !ok {
			names = append(names, name)
		}
		byName[name] = append(byName[name], u.String())
	}
	for _, name := range names {
		slices.Sort(byName[name])
	}
	return byName, names, nil
}

// checkAdvertised compares this member's advertised peer URLs with those in --initial-cluster.
func (f *Flags) checkAdvertised(inCluster []string) error {
	advertised := sorted(f.AdvertisePeerURLs)
	if slices.Equal(inCluster, advertised) || slices.Equal(f.resolveURLs(inCluster), f.resolveURLs(advertised)) {
		return nil
	}
	withName := func(urls []string) string { return f.Name + "=" + strings.Join(urls, ","+f.Name+"=") }
	if missing := without(inCluster, advertised); len(missing) > 0 {
		return fmt.Errorf("--initial-cluster has %s but missing from --initial-advertise-peer-urls=%s", withName(missing), strings.Join(advertised, ","))
	}
	if missing := without(advertised, inCluster); len(missing) > 0 {
		return fmt.Errorf("--initial-advertise-peer-urls has %s but missing from --initial-cluster=%s", strings.Join(missing, ","), f.InitialCluster)
	}
	return nil
}

// resolveURLs replaces host names with addresses, so that equivalent URLs compare equal. It keeps
// names that do not resolve, and sorts the result.
func (f *Flags) resolveURLs(urls []string) []string {
	if f.Resolve == nil {
		return sorted(urls)
	}
	resolved := slices.Clone(urls)
	for i, text := range resolved {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" {
			continue
		}
		if a, err := f.Resolve(u.Host); err == nil {
			u.Host = a
			resolved[i] = u.String()
		}
	}
	slices.Sort(resolved)
	return resolved
}

// without returns the elements of a that are not in b.
func without(a, b []string) (rest []string) {
	for _, s := range a {
		if !slices.Contains(b, s) {
			rest = append(rest, s)
		}
	}
	return rest
}
