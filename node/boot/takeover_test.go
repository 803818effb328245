package boot

import (
	"testing"

	"github.com/detcd/detcd/node/core"
)

func TestTakeover_OnlyWhereNobodyElseMayHaveMore(t *testing.T) {
	self, other := core.Peer{ID: 1, PeerURLs: []string{"http://a:1"}}, core.Peer{ID: 2}
	for what, c := range map[string]struct {
		members               []core.Peer
		restored, both, taken bool
	}{
		"the only member":             {[]core.Peer{self}, false, false, true},
		"one of two":                  {[]core.Peer{self, other}, false, false, false},
		"one of two, just restored":   {[]core.Peer{self, other}, true, false, true},
		"a removed member":            {[]core.Peer{other}, false, false, false},
		"one that has not joined yet": {nil, false, false, false},
		"a restore over detcd's data": {[]core.Peer{self}, true, true, true},
		"etcd has run among it":       {[]core.Peer{self}, false, true, false},
	} {
		e := Etcd{Restored: c.restored}
		e.Identity = Identity{Self: self.ID, InitialMembers: c.members}
		if err := e.checkTakeover(c.both); (err == nil) != c.taken {
			t.Errorf("%s: %v", what, err)
		}
	}
}
