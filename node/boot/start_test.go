package boot

import (
	"testing"

	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/sim/world"
)

// A wiped initial member has an IDENTITY from its second start on, and still an empty WAL.
func TestBegin_ExistingNeverBootstraps(t *testing.T) {
	for existing, want := range map[bool]struct{ founding, joins int }{
		false: {founding: 3},
		true:  {joins: 2},
	} {
		host := world.New(1, nil).AddHost(1, 0)
		host.Begin()
		tree := host.Tree()
		unlocked := datadir.Options{Lock: func(string) error { return nil }}
		s := &Start{Machine: tree, Logger: &twoPeers{},
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", unlocked) },
			Flags: Flags{Name: "a", DataDir: "/data", AdvertisePeerURLs: []string{"http://a:1"},
				InitialCluster: "a=http://a:1,b=http://b:1,c=http://c:1"}}
		first, err := s.Begin(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := WriteIdentity(tree, s.Dir.Notes(), first); err != nil {
			t.Fatal(err)
		}
		s.JoinExisting = existing
		who, err := s.Begin(nil)
		if err != nil || who.Self != first.Self || len(who.Founding) != want.founding ||
			len(who.Joins) != want.joins {
			t.Errorf("existing=%v: the restart returns %+v, %v; want %+v", existing, who, err, want)
		}
	}
}
