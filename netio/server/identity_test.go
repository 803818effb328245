package server

import (
	"reflect"
	"testing"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
)

// A member that joins may be started again before its own state says who the others are. So it is told again whom it was told of at first.
func TestIdentity_HoldsWhomAMemberJoins(t *testing.T) {
	for _, who := range []boot.Identity{
		{Self: 0xabc, Cluster: 7},
		{Self: 0xabc, Cluster: 7, Joins: []core.Peer{{ID: 0xdef, PeerURLs: []string{"http://a:1", "https://[::1]:2"}}, {ID: 1, PeerURLs: []string{"unix://c"}}}},
	} {
		dir, err := disk.OpenDir(t.TempDir(), disk.DirOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		if err := boot.WriteIdentity(disk.System, dir.Notes(), who); err != nil {
			t.Fatal(err)
		}
		if got, ok, err := boot.ReadIdentity(disk.System, dir.Path()); err != nil || !ok || !reflect.DeepEqual(got, who) {
			t.Errorf("got %+v, %v, %v; want %+v", got, ok, err, who)
		}
	}
}
