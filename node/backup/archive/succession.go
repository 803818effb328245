package archive

import (
	"math"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// A clone of a quiet cluster looks like its restart. So a successor replaces a series only if it is
// the only one, and began after that series' latest clean stop, with the state of that stop. Only
// then does a restore choose the successor unasked, and a leader prune the predecessor.

// succession is a bucket's series and their markers.
type succession struct {
	bucket port.Bucket
	series []listedSeries
	// The maps are by series, and never iterated.
	markers    map[string]markers
	successors map[string][]Marker
}

func readSuccession(b port.Bucket) (*succession, error) {
	series, err := listSeries(b)
	if err != nil {
		return nil, err
	}
	s := &succession{b, series, map[string]markers{}, map[string][]Marker{}}
	followed := map[string]bool{}
	for _, listed := range series {
		s.markers[listed.name], err = listMarkers(b, listed.name)
		if err != nil {
			return nil, err
		}
		followed[s.markers[listed.name].origin().Follows] = true
	}
	for _, listed := range series {
		// A series that has ended before its first upload competes with no other.
		origin := s.markers[listed.name].origin()
		if !listed.onlyMarkers || followed[listed.name] {
			s.successors[origin.Follows] = append(s.successors[origin.Follows], origin)
		}
	}
	return s, nil
}

// replacement returns the series that replaces another, or "".
func (s *succession) replacement(history string) (string, error) {
	stop, successors := s.markers[history].lastClose(), s.successors[history]
	if stop.Index == 0 || len(successors) != 1 {
		return "", nil
	}
	if !s.markers[successors[0].History].restartedFrom(stop) {
		return "", nil
	}
	for _, kind := range []Kind{FullBackup, Log} {
		reopened := false
		err := Alone(history).forEach(s.bucket, kind, stop.Index+1, func(Object) bool {
			reopened = true
			return false
		})
		if err != nil || reopened {
			return "", err
		}
	}
	return successors[0].History, nil
}

// FindOrigin returns the marker that a successor uploads in place of unproven. states has the
// CloseID of states that its cluster has had. If a clean stop with one of them has closed the
// predecessor, the marker names that stop. With skipped, it also considers the predecessor's other
// successors: the cluster may have begun one, and stopped before it recorded an upload.
func FindOrigin(b port.Bucket, unproven Marker, states []uint64, skipped bool) (Marker, error) {
	own, err := listMarkers(b, unproven.History)
	own = slices.DeleteFunc(own, func(m Marker) bool { return m == unproven })
	if earlier := own.origin(); err != nil || earlier.Follows != "" {
		return earlier, err // a stop since an earlier leader's marker proves nothing
	}
	s := &succession{markers: map[string]markers{}}
	if skipped {
		s, err = readSuccession(b)
	} else {
		s.markers[unproven.Follows], err = listMarkers(b, unproven.Follows)
	}
	if err != nil {
		return Marker{}, err
	}
	origin := unproven
	for line := []string{unproven.Follows}; len(line) > 0; line = line[1:] {
		if stop := s.markers[line[0]].lastClose(); slices.Contains(states, stop.CloseID) {
			origin.Follows = stop.History
			origin.CloseID = stop.CloseID
			origin.Index = max(origin.Index, stop.Index)
		}
		for _, m := range s.successors[line[0]] {
			if m.History != unproven.History && m.History != unproven.Follows {
				line = append(line, m.History)
			}
		}
	}
	return origin, nil
}

// ListCandidates returns the backup series in a bucket that no successor replaces. Any of them may
// have the latest state of a cluster.
func ListCandidates(b port.Bucket) (names []string, err error) {
	s, err := readSuccession(b)
	if err != nil {
		return nil, err
	}
	for _, listed := range s.series {
		replacement, err := s.replacement(listed.name)
		if err != nil {
			return nil, err
		}
		if replacement == "" && !listed.onlyMarkers {
			names = append(names, listed.name)
		}
	}
	return names, nil
}

// ListLatest returns the catalog, from its last full backup on, of the series in which the cluster
// of a given series has got furthest: that series or a descendant. A successor is skipped as a
// clone's if its predecessor has later entries than it began with. That of a quiet cluster's clone
// cannot be told apart. With an error, latest is the best so far, or nil.
func ListLatest(b port.Bucket, history string) (latest *Catalog, err error) {
	latest, err = ListFrom(b, history, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	s, err := readSuccession(b)
	if err != nil {
		return latest, err
	}
	// A series has one predecessor, so only the given one can be reached twice.
	for line := []*Catalog{latest}; len(line) > 0; line = line[1:] {
		for _, m := range s.successors[line[0].History] {
			if m.History == history || line[0].End().Index > m.Index {
				continue
			}
			next, err := ListFrom(b, m.History, math.MaxUint64)
			if err != nil {
				return latest, err
			}
			line = append(line, next)
			if next.End().Index > latest.End().Index {
				latest = next
			}
		}
	}
	return latest, nil
}

// readReplaced returns a series, after all objects of the predecessors that it replaces.
func readReplaced(b port.Bucket, history string) (Lineage, error) {
	l := Alone(history)
	own, err := listMarkers(b, history)
	if err != nil || own.origin().Follows == "" {
		return l, err
	}
	s, err := readSuccession(b)
	if err != nil {
		return nil, err
	}
	for {
		predecessor := s.markers[l[0].history].origin().Follows
		replacement, err := s.replacement(predecessor)
		if err != nil || replacement != l[0].history || l.has(predecessor) {
			return l, err
		}
		l = slices.Insert(l, 0, lineagePart{history: predecessor, upTo: math.MaxUint64})
	}
}

// obsoleteMarkers returns the markers of the oldest predecessors that have no object left, and
// those of clean stops before an entry that a later stop supersedes.
func (l Lineage) obsoleteMarkers(b port.Bucket, before uint64) (obsolete []Marker, err error) {
	empty := true
	for i, p := range l {
		empty = empty && i < len(l)-1
		if empty {
			err = b.List(p.history+"/", "", func(name string, _ int64) bool {
				_, isObject := Parse(name)
				empty = !isObject
				return empty
			})
		}
		if err != nil {
			return nil, err
		}
		all, err := listMarkers(b, p.history)
		if err != nil {
			return nil, err
		}
		superseded := min(before, all.lastClose().Index)
		for _, m := range all {
			if empty || m.Follows == "" && m.Index < superseded {
				obsolete = append(obsolete, m)
			}
		}
	}
	return obsolete, nil
}
