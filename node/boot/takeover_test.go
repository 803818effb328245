package boot

import (
	"testing"

	"github.com/detcd/detcd/node"
)

func TestTakeover_OnlyWhereNobodyElseMayHaveMore(t *testing.T) {
	self, other := node.Peer{ID: 1, PeerURLs: []string{"http://a:1"}}, node.Peer{ID: 2}
	for what, c := range map[string]struct {
		members               []node.Peer
		restored, both, taken bool
	}{
		"the only member":             {[]node.Peer{self}, false, false, true},
		"one of two":                  {[]node.Peer{self, other}, false, false, false},
		"one of two, just restored":   {[]node.Peer{self, other}, true, false, true},
		"a removed member":            {[]node.Peer{other}, false, false, false},
		"one that has not joined yet": {nil, false, false, false},
		"a restore over detcd's data": {[]node.Peer{self}, true, true, true},
		"etcd has run among it":       {[]node.Peer{self}, false, true, false},
	} {
		e := Etcd{Restored: c.restored}
		e.Who = Identity{Self: self.ID, Founding: c.members}
		if err := e.checkTakeover(c.both); (err == nil) != c.taken {
			t.Errorf("%s: %v", what, err)
		}
	}
}
