package model

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
)

// This file models detcd's own calls: du, find, blame and top. The log does not determine all of
// their fields, such as which writes are recent. So each method takes the reported response, and
// keeps such fields if they are plausible.

const (
	keyBytes = 16 // overhead of a key, besides its versions
	// Default numbers of items in a response.
	defaultItems, defaultLargest = 100, 10
)

// Usage returns the space used by the keys that a caller may read.
func (s *State) Usage(c Caller, r *inspectpb.UsageRequest,
	reported *inspectpb.UsageResponse) *inspectpb.UsageResponse {
	resp := &inspectpb.UsageResponse{
		Revision: s.revision, Total: &inspectpb.Amount{}, RecentSeconds: reported.GetRecentSeconds(),
	}
	keys, kept := s.permittedVersions(c, r.GetPrefix())
	since := recentAfter(kept, reported.GetTotal().GetRecentWrites())
	separator := cmp.Or(string(r.GetSeparator()), "/")
	for _, key := range keys {
		if len(kept[key]) == 0 {
			continue
		}
		name, amount := key, amountOf(kept[key], since)
		if _, rest, nested := strings.Cut(key[len(r.GetPrefix()):], separator); nested {
			name = strings.TrimSuffix(key, rest)
		}
		if n := len(resp.Parts); n == 0 || string(resp.Parts[n-1].Prefix) != name {
			resp.Parts = append(resp.Parts,
				&inspectpb.Part{Prefix: []byte(name), Amount: &inspectpb.Amount{}})
		}
		for _, sum := range []*inspectpb.Amount{resp.Total, resp.Parts[len(resp.Parts)-1].Amount} {
			sum.Keys += amount.Keys
			sum.LiveBytes += amount.LiveBytes
			sum.HistoryBytes += amount.HistoryBytes
			sum.RecentWrites += amount.RecentWrites
		}
		if amount.Keys > 0 {
			resp.Largest = append(resp.Largest,
				&inspectpb.KeySize{Key: []byte(key), Bytes: bytesOf(amount)})
		}
	}
	resp.PartsInAll = int64(len(resp.Parts))
	resp.Parts = largest(resp.Parts, cmp.Or(r.GetParts(), defaultItems),
		func(p *inspectpb.Part) int64 { return bytesOf(p.Amount) })
	resp.Largest = largest(resp.Largest, cmp.Or(r.GetLargest(), defaultLargest),
		(*inspectpb.KeySize).GetBytes)
	return resp
}

// Find searches the keys that a caller may read. Each member removes compacted deleted keys at its
// own pace. Until then it may count them, or return one as Next.
func (s *State) Find(c Caller, r *inspectpb.FindRequest,
	reported *inspectpb.FindResponse) *inspectpb.FindResponse {
	resp, compactedKeys := &inspectpb.FindResponse{Revision: s.revision}, int64(0)
	keys, kept := s.permittedVersions(c, r.GetPrefix())
	pattern := patternOf(r)
	for _, key := range keys {
		if key < string(r.GetFrom()) || !r.GetDeleted() && s.find([]byte(key)) == nil {
			continue
		}
		full := len(resp.Keys) == int(cmp.Or(r.GetLimit(), defaultItems))
		if full && (len(kept[key]) > 0 || key == string(reported.GetNext())) {
			resp.Next = []byte(key)
			break
		}
		if len(kept[key]) == 0 {
			compactedKeys++
			continue
		}
		resp.Searched++
		v := kept[key][0]
		isLock := v.Lease != 0 && strings.HasSuffix(key, fmt.Sprintf("/%x", v.Lease))
		if pattern.MatchString(key) && (isLock || !r.GetLocks()) {
			resp.Keys = append(resp.Keys, &inspectpb.FoundKey{
				Key: []byte(key), CreateRevision: v.Create, ModRevision: v.Mod,
				Version: v.Count, Lease: v.Lease,
				Bytes: amountOf(kept[key], 0).LiveBytes, Deleted: v.Count == 0,
			})
		}
	}
	resp.Searched = min(max(reported.GetSearched(), resp.Searched), resp.Searched+compactedKeys)
	return resp
}

// History lists the versions of a key. For authors, it models only that addresses require root: see
// requests.CheckAuthors.
func (s *State) History(c Caller, r *inspectpb.HistoryRequest,
	reported *inspectpb.HistoryResponse) *inspectpb.HistoryResponse {
	resp := &inspectpb.HistoryResponse{Revision: s.revision, CompactRevision: max(s.compacted, 0)}
	_, kept := s.permittedVersions(c, r.GetKey())
	limit := int(cmp.Or(max(r.GetLimit(), 0), defaultItems))
	for _, v := range kept[string(r.GetKey())] {
		if r.GetBefore() > 0 && v.Mod >= r.GetBefore() {
			continue
		}
		n := len(resp.Versions)
		resp.More = n >= limit && resp.Versions[n-1].ModRevision != v.Mod
		if resp.More {
			break
		}
		item := &inspectpb.KeyVersion{
			ModRevision: v.Mod, CreateRevision: v.Create, Version: v.Count,
			Deleted: v.Count == 0, Lease: v.Lease,
		}
		if !r.GetWithoutValues() {
			item.Value = v.Value
		}
		if n < len(reported.GetVersions()) {
			item.Author = proto.CloneOf(reported.Versions[n].GetAuthor())
		}
		if item.Author != nil && s.auth.enabled && !s.isPermitted(c.User, requirement{kind: needRoot}) {
			item.Author.Address = ""
		}
		resp.Versions = append(resp.Versions, item)
	}
	return resp
}

// Activity returns the reported busiest prefixes and users, capped at the writes that the caller
// may read. The member chooses which to list. From 4,096 writes on, it extrapolates from a sample,
// in which each write stands for several.
func (s *State) Activity(c Caller, reported *inspectpb.ActivityResponse) *inspectpb.ActivityResponse {
	writes := func(prefix []byte) (n int64) {
		for _, v := range s.history {
			if v.Mod >= s.compacted && s.isVisible(c, v.key, prefix) {
				n++
			}
		}
		return n * int64(1+len(s.history)/4096)
	}
	resp, remaining := &inspectpb.ActivityResponse{Revision: s.revision}, writes(nil)
	for _, p := range reported.GetPrefixes() {
		resp.Prefixes = append(resp.Prefixes,
			&inspectpb.Busy{Name: p.Name, Writes: min(p.Writes, writes(p.Name))})
	}
	for _, u := range reported.GetUsers() {
		resp.Users = append(resp.Users, &inspectpb.Busy{Name: u.Name, Writes: min(u.Writes, remaining)})
		remaining -= min(u.Writes, remaining)
	}
	return resp
}

// isVisible reports whether a key has the prefix, and an existing caller may read it.
func (s *State) isVisible(c Caller, key string, prefix []byte) bool {
	return strings.HasPrefix(key, string(prefix)) &&
		(!s.auth.enabled || s.isPermitted(c.User, requirement{kind: needRead, key: []byte(key)}))
}

// permittedVersions returns, sorted, all keys ever written that pass isVisible. kept has their
// uncompacted versions, newest first.
func (s *State) permittedVersions(c Caller, prefix []byte) (keys []string, kept map[string][]*version) {
	kept = map[string][]*version{}
	for _, v := range s.history {
		switch {
		case !s.isVisible(c, v.key, prefix):
		case v.Mod > s.compacted:
			kept[v.key] = slices.Insert(kept[v.key], 0, v)
		case v.Count > 0:
			kept[v.key] = []*version{v}
		default:
			kept[v.key] = nil
		}
	}
	return slices.Sorted(maps.Keys(kept)), kept
}

// recentAfter returns the revision after which the n newest versions were written.
func recentAfter(kept map[string][]*version, n int64) int64 {
	all := slices.Concat(slices.Collect(maps.Values(kept))...)
	if n < 0 || n >= int64(len(all)) {
		return 0
	}
	slices.SortFunc(all, func(a, b *version) int { return cmp.Compare(b.Mod, a.Mod) })
	return all[n].Mod
}

// amountOf returns the space used by a key's versions, which are newest first.
func amountOf(versions []*version, since int64) *inspectpb.Amount {
	a := &inspectpb.Amount{}
	for i, v := range versions {
		bytes := int64(proto.Size(v.keyValue())) + versionBytes
		if i == 0 {
			bytes += keyBytes
		}
		if i == 0 && v.Count > 0 {
			a.Keys = 1
			a.LiveBytes = bytes
		} else {
			a.HistoryBytes += bytes
		}
		if v.Mod > since {
			a.RecentWrites++
		}
	}
	return a
}

func bytesOf(a *inspectpb.Amount) int64 { return a.LiveBytes + a.HistoryBytes }

// largest keeps the n largest items, largest first. Equal ones stay in their order.
func largest[T any](items []T, n int32, size func(T) int64) []T {
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(size(b), size(a)) })
	return items[:min(len(items), int(n))]
}

// patternOf compiles a pattern. With * or ? it matches a whole key, otherwise a substring.
func patternOf(r *inspectpb.FindRequest) *regexp.Regexp {
	text := regexp.QuoteMeta(r.GetPattern())
	if strings.ContainsAny(r.GetPattern(), "*?") {
		text = "(?s)^" + strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(text) + "$"
	}
	if r.GetIgnoreCase() {
		text = "(?i)" + text
	}
	return regexp.MustCompile(text)
}
