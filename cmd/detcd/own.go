package main

import (
	"strconv"

	"github.com/detcd/detcd/cmd/internal/parse"
)

// own reports whether a setting is detcd's own. No etcd deployment depends on etcd's leniency for
// these, so one that is given takes effect or stops the start.
func (s *spec) own() bool { return s.group == groupOwn }

// canonical checks a value, and returns it in the one spelling that the getters read.
func (k kind) canonical(v string) (string, error) {
	switch k {
	case kindPeriod:
		d, err := parse.Duration(v)
		return d.String(), err
	case kindSize:
		n, err := parse.Size(v)
		return strconv.FormatInt(n, 10), err
	case kindBytes:
		n, err := parse.Bytes(v)
		return strconv.FormatInt(n, 10), err
	}
	return v, k.check(v)
}
