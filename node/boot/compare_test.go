package boot

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
)

func TestCompare_WhatAJoinerIsTold(t *testing.T) {
	members := []*pb.Member{
		{ID: 1, Name: "a", PeerURLs: []string{"http://127.0.0.1:1"}},
		{ID: 2, Name: "b", PeerURLs: []string{"http://127.0.0.1:2", "http://127.0.0.1:3"}},
		{ID: 3, PeerURLs: []string{"http://127.0.0.1:4"}},
	}
	for _, c := range []struct{ name, cluster, self, want string }{
		{"all is well", "a=http://127.0.0.1:1,b=http://127.0.0.1:3,b=http://127.0.0.1:2,c=http://127.0.0.1:4", "3", ""},
		{"other names", "x=http://127.0.0.1:1,y=http://127.0.0.1:2,y=http://127.0.0.1:3,c=http://127.0.0.1:4", "3", ""},
		{"a host with that address", "a=http://localhost:1,b=http://127.0.0.1:3,b=http://127.0.0.1:2,c=http://localhost:4", "3", ""},
		{"one is missing", "a=http://127.0.0.1:1,c=http://127.0.0.1:4", "3",
			"member count is unequal: it lacks b=http://127.0.0.1:2,http://127.0.0.1:3. Start with --initial-cluster=a=http://127.0.0.1:1,c=http://127.0.0.1:4,b=http://127.0.0.1:2,b=http://127.0.0.1:3"},
		{"one has another URL", "a=http://127.0.0.1:9,b=http://127.0.0.1:3,b=http://127.0.0.1:2,c=http://127.0.0.1:4", "3",
			"unmatched member while checking PeerURLs: it lists a=http://127.0.0.1:9, but no member has these peer URLs; it lacks a=http://127.0.0.1:1. " +
				"Start with --initial-cluster=b=http://127.0.0.1:2,b=http://127.0.0.1:3,c=http://127.0.0.1:4,a=http://127.0.0.1:1"},
		{"it was not added", "a=http://127.0.0.1:1,b=http://127.0.0.1:3,b=http://127.0.0.1:2,c=http://127.0.0.1:7", "", ""},
	} {
		flags := &Flags{Resolve: func(hostPort string) (string, error) {
			return strings.Replace(hostPort, "localhost", "127.0.0.1", 1), nil
		}}
		byName, names, err := parseCluster(c.cluster)
		if err != nil {
			t.Fatal(err)
		}
		got := flags.compareMembers(byName, names, members)
		if self := got.matched["c"]; (self != nil) != (c.self != "") || self != nil && self.GetID() != 3 {
			t.Errorf("%s: it is %v, want member %q", c.name, self, c.self)
		}
		if c.self == "" {
			continue
		}
		text := ""
		if len(got.differences()) > 0 {
			text = memberMismatchError("http://127.0.0.1:1", 7, got).Error()
			text = strings.NewReplacer("error validating peerURLs: ", "", "--initial-cluster does not match cluster 7, according to http://127.0.0.1:1: ", "").Replace(text)
		}
		if text != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, text, c.want)
		}
	}
}

// A founding member whose flags make another cluster than the one that is there learns which flag that is.
func TestCompare_WhatAFounderIsTold(t *testing.T) {
	founded := func(cluster, token string) (Identity, []*pb.Member) {
		c := Flags{Name: "a", InitialCluster: cluster, InitialClusterToken: token, AdvertisePeerURLs: []string{"http://127.0.0.1:1"}}
		who, err := c.InitialMembers()
		if err != nil {
			t.Fatal(err)
		}
		var members []*pb.Member
		for _, p := range who.InitialMembers {
			members = append(members, &pb.Member{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs})
		}
		return who, members
	}
	const two, three = "a=http://127.0.0.1:1,b=http://127.0.0.1:2", "a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3"
	who, own := founded(two, "here")
	_, otherToken := founded(two, "there")
	_, otherCluster := founded(three, "here")
	for _, c := range []struct {
		members []*pb.Member
		want    string
	}{
		{otherToken, `--initial-cluster-token differs: it is "here" here`},
		{otherCluster, "--initial-cluster differs: it lacks c=http://127.0.0.1:3. To join"},
		{own, "has changed since"},
	} {
		if got := (&Flags{InitialClusterToken: "here"}).explainClusterMismatch(who, c.members); !strings.Contains(got, c.want) {
			t.Errorf("it is told %q, want %q", got, c.want)
		}
	}
	if id := core.MemberIDFor(own[0].GetPeerURLs(), "here"); uint64(id) != own[0].GetID() {
		t.Errorf("member %x has the id %x", own[0].GetID(), id)
	}
}

// one is another member, as far as it answers questions.
type one struct {
	Others
	cluster uint64
	members []*pb.Member
}

func (o one) FetchMemberList(string) (uint64, []*pb.Member, error) {
	return o.cluster, o.members, nil
}

// A founding member whose disk is empty waits for others that are there no more, or belong to another
// cluster. If they know it, its data is lost, and it is told the way back.
func TestMisled_WhoHasLostItsDataIsTold(t *testing.T) {
	f := &Flags{Name: "a", InitialCluster: "a=http://127.0.0.1:1,b=http://127.0.0.1:2", AdvertisePeerURLs: []string{"http://127.0.0.1:1"}}
	who, err := f.InitialMembers()
	if err != nil {
		t.Fatal(err)
	}
	const repair = "start it with --repair-from-peers"
	started := &pb.Member{ID: 7, PeerURLs: []string{"http://127.0.0.1:1"}, ClientURLs: []string{"http://127.0.0.1:3"}}
	added := &pb.Member{ID: 7, PeerURLs: started.PeerURLs}
	for _, c := range []struct {
		cluster uint64
		member  *pb.Member
		empty   bool
		repairs bool
	}{{who.Cluster, started, true, true}, {who.Cluster + 1, started, true, true}, {who.Cluster, started, false, false}, {who.Cluster + 1, started, false, false}, {who.Cluster, added, true, false}} {
		got := f.DiagnoseBootstrap(one{cluster: c.cluster, members: []*pb.Member{c.member}}, who,
			c.empty)
		if strings.Contains(got, repair) != c.repairs || (got == "") != (c.cluster == who.Cluster && !c.repairs) {
			t.Errorf("%+v: it is told %q", c, got)
		}
	}
}
