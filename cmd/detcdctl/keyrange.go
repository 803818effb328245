package main

import (
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// keyRange is the range [from, to). An empty to means no upper bound.
type keyRange struct{ from, to string }

// newKeyRange converts a permission's range. An empty end selects the single key, and "\x00" means
// no upper bound.
func newKeyRange(key, end string) keyRange {
	switch end {
	case "":
		return keyRange{key, key + "\x00"}
	case "\x00":
		return keyRange{key, ""}
	}
	return keyRange{key, end}
}

// permission is the inverse of newKeyRange.
func (r keyRange) permission() show.Keys {
	switch r.to {
	case "":
		return show.Keys{Key: []byte(r.from), RangeEnd: []byte{0}}
	case r.from + "\x00":
		return show.Keys{Key: []byte(r.from)}
	}
	return show.Keys{Key: []byte(r.from), RangeEnd: []byte(r.to)}
}

func (r keyRange) empty() bool { return r.to != "" && r.to <= r.from }

func (r keyRange) overlaps(other keyRange) bool {
	return (r.to == "" || other.from < r.to) && (other.to == "" || r.from < other.to)
}

// subtract returns the parts of r outside all others. Adjacent ranges merge, as on the server.
func (r keyRange) subtract(others []keyRange) (rest []keyRange) {
	others = slices.SortedFunc(slices.Values(others), func(a, b keyRange) int { return cmp.Compare(a.from, b.from) })
	for _, o := range others {
		if r.empty() || o.empty() || !r.overlaps(o) {
			continue
		}
		if r.from < o.from {
			rest = append(rest, keyRange{r.from, o.from})
		}
		if o.to == "" {
			return rest
		}
		r.from = o.to
	}
	if !r.empty() {
		rest = append(rest, r)
	}
	return rest
}

// permits reports whether p includes permType.
func permits(p *authpb.Permission, permType authpb.Permission_Type) bool {
	return p.GetPermType() == permType || p.GetPermType() == authpb.Permission_READWRITE
}
