package certs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// group is a kind of holder, and the directory of all such holders.
type group string

const (
	members   group = "members"
	clients   group = "clients"
	anonymous group = "anonymous-clients"
)

// addressesFile keeps a member's addresses for renewals. Its certificates lack the ports.
const addressesFile = "addresses"

// holder is a member or a client.
type holder struct {
	group     group
	name      string
	addresses []address // of a member
	named     bool      // by the request
}

func (h *holder) dir() string { return filepath.Join(string(h.group), h.name) }

// hosts returns the hosts of the addresses, each once.
func (h *holder) hosts(more ...string) (hosts []string) {
	for _, a := range h.addresses {
		hosts = append(hosts, a.host)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(hosts, more...))))
}

// parseHolders returns the holders that r names.
func parseHolders(r Request) ([]*holder, error) {
	var named []*holder
	add := func(g group, name string) *holder {
		h := &holder{group: g, name: strings.TrimSpace(name), named: true}
		i := slices.IndexFunc(named, func(other *holder) bool { return other.dir() == h.dir() })
		if i >= 0 {
			return named[i]
		}
		named = append(named, h)
		return h
	}
	for _, list := range r.Members {
		var member *holder
		for item := range strings.SplitSeq(list, ",") {
			if name, text, ok := strings.Cut(item, "="); ok {
				member = add(members, name)
				item = text
			}
			if member == nil {
				return nil, fmt.Errorf("invalid --member %q: want NAME=ADDRESS", list)
			}
			a, err := parseAddress(strings.TrimSpace(item))
			if err != nil {
				return nil, err
			}
			member.addresses = append(member.addresses, a)
		}
	}
	for _, name := range r.Clients {
		add(clients, name)
	}
	for _, name := range r.AnonymousClients {
		add(anonymous, name)
	}
	for _, h := range named {
		if err := h.validate(); err != nil {
			return nil, err
		}
	}
	return named, nil
}

func (h *holder) validate() error {
	unfit := func(r rune) bool { return r == '/' || r == '\\' || !unicode.IsPrint(r) }
	if !filepath.IsLocal(h.name) || h.name[0] == '.' || strings.ContainsFunc(h.name, unfit) {
		return fmt.Errorf("invalid name %q: it must be a printable file name without a slash or a "+
			"leading dot", h.name)
	}
	if h.group == members && (len(h.addresses) == 0 || h.addresses[0].isWildcard()) {
		return fmt.Errorf("member %q needs a first address without a wildcard, for its clients", h.name)
	}
	return nil
}

// loadHolders returns the named holders and the others of dir, sorted by directory.
func loadHolders(dir string, named []*holder) ([]*holder, error) {
	all := slices.Clone(named)
	for _, g := range []group{members, clients, anonymous} {
		entries, err := os.ReadDir(filepath.Join(dir, string(g)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, entry := range entries {
			h := &holder{group: g, name: entry.Name()}
			isNamed := slices.ContainsFunc(named, func(n *holder) bool { return n.dir() == h.dir() })
			if isNamed || entry.Type().IsRegular() || h.name[0] == '.' {
				continue
			}
			if err := h.load(dir); err != nil {
				return nil, fmt.Errorf("%q: %w. Name it in the command, or delete its directory",
					h.dir(), err)
			}
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b *holder) int {
		return strings.Compare(strings.ToLower(a.dir()), strings.ToLower(b.dir()))
	})
	for i := 1; i < len(all); i++ {
		if strings.EqualFold(all[i-1].dir(), all[i].dir()) { // one directory on macOS and Windows
			return nil, fmt.Errorf("%q and %q differ only in case: choose another name",
				all[i-1].dir(), all[i].dir())
		}
	}
	return all, nil
}

func (h *holder) load(dir string) error {
	if h.group == members {
		text, err := readText(filepath.Join(dir, h.dir(), addressesFile))
		if err != nil {
			return err
		}
		for field := range strings.FieldsSeq(string(text)) {
			a, err := parseAddress(field)
			if err != nil {
				return err
			}
			h.addresses = append(h.addresses, a)
		}
	}
	return h.validate()
}
