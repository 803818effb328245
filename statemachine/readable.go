package statemachine

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
)

// rangeOfPrefix is the range of all keys that begin so.
func rangeOfPrefix(prefix []byte) auth.Range {
	end := prefix
	for len(end) > 0 && end[len(end)-1] == 0xff { // not TrimRight, which reads UTF-8
		end = end[:len(end)-1]
	}
	if len(end) == 0 {
		return auth.Range{Start: string(prefix)}
	}
	end = bytes.Clone(end)
	end[len(end)-1]++
	return auth.Range{Start: string(prefix), End: string(end)}
}

// readable are the keys of a range that the caller may read: of others it is not even told how many
// there are. To skip them is cheaper than to judge each key.
func (a Access) readable(whole auth.Range) auth.Ranges {
	if a.err != nil {
		return nil
	}
	if a.all() {
		return auth.Join([]auth.Range{whole})
	}
	var parts []auth.Range
	for _, name := range a.roles {
		r, exists := a.tables.roles.Get(role{name: name})
		if !exists { // as root may be
			continue
		}
		for _, g := range r.read {
			g.Start = max(g.Start, whole.Start)
			if g.End == "" || whole.End != "" && whole.End < g.End {
				g.End = whole.End
			}
			parts = append(parts, g)
		}
	}
	return auth.Join(parts)
}
