package clusterhealth

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// alone returns the response of a healthy single member.
func alone(id, cluster uint64) Response {
	self := &inspectpb.Peer{Id: id, Name: fmt.Sprint("m", id), Reached: true}
	return Response{
		ID:       id,
		Status:   &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: cluster}, Leader: id},
		Activity: &inspectpb.ActivityResponse{Members: []*inspectpb.Peer{self}},
	}
}

// withPeers returns the responses of m1, and of the peers that were queried in vain.
func withPeers(states string) []Response {
	all := []Response{alone(1, 0xa)}
	a := all[0].Activity
	for i, state := range strings.Fields(states) {
		p := &inspectpb.Peer{Id: uint64(i + 2), Name: fmt.Sprint("m", i+2)}
		a.Members = append(a.Members, p)
		switch state {
		case "down", "pending", "firewalled":
			p.Pending = state == "pending"
			p.Reached = state == "firewalled"
			all = append(all, Response{ID: p.Id, Down: true})
		case "healthy", "lagging":
			p.Reached = true
			p.Health = state
			a.Others = append(a.Others, &inspectpb.Numbers{Member: p.Id, Health: state})
		default:
			p.Reached = state == "connected"
			p.OtherCluster = state == "foreign"
		}
	}
	return all
}

func TestOf_Peers(t *testing.T) {
	for _, c := range []struct {
		peers  string
		leader uint64
		want   string
	}{
		{"healthy healthy", 2, "Healthy: m2 is the leader"},
		{"connected", 2, "Unchecked: no problem was found, but the health of m2 is unknown"},
		{"connected lagging", 1, "Degraded: m3 (lagging) is unhealthy"},
		{"healthy down", 1, "Degraded: m3 is down"},
		{"healthy down", 0, "No leader: m3 is down"},
		{"down down", 0, "Quorum lost: m2 and m3 are down"},
		{"healthy down down", 1, "Quorum lost: m3 and m4 are down"},
		{"healthy down pending", 1, "Degraded: m3 and m4 are down"},
		{"down pending", 0, "Quorum lost: m2 and m3 are down"},
		{"unqueried unqueried", 0, "Quorum lost: m2 and m3 are unreachable from m1"},
		{"firewalled firewalled", 2, "Degraded: not all endpoints returned their status"},
		{"foreign", 0, "Split: members belong to different clusters: m1 to one; m2 to another"},
	} {
		all := withPeers(c.peers)
		all[0].Status.Leader = c.leader
		got := Of(all, nil)
		redacted := strings.NewReplacer("m1", "1", "m2", "2", "m3", "3", "m4", "4").Replace(c.want)
		if got.Text != c.want || got.Redacted != redacted {
			t.Errorf("%s: got %q and %q, want %q", c.peers, got.Text, got.Redacted, c.want)
		}
	}
}

func TestOf_TwoClusters(t *testing.T) {
	shadow := alone(2, 0xb)
	shadow.Activity.ShadowBehindMs = new(int64)
	etcd := alone(3, 0xc)
	etcd.Activity = nil
	old, forced := alone(1, 0xa), alone(2, 0xa)
	old.Activity.Details = &inspectpb.MemberDetails{History: 1}
	forced.Activity.Details = &inspectpb.MemberDetails{History: 2}
	for name, c := range map[string]struct {
		responses []Response
		want      State
	}{
		"a forced start beside a quorum": {[]Response{old, forced}, Split},
		"a member of an older build":     {[]Response{old, alone(2, 0xa)}, Healthy},
		"two writable clusters":          {[]Response{alone(1, 0xa), alone(2, 0xb)}, Split},
		"a promoted shadow and its etcd": {[]Response{alone(2, 0xb), etcd}, Split},
		"a shadow and its etcd":          {[]Response{shadow, etcd}, Unchecked},
		"a shadow and its detcd":         {[]Response{shadow, alone(1, 0xa)}, Healthy},
		"a shadow and a degraded source": {append(withPeers("lagging"), shadow), Degraded},
		"no cluster ID, as in /metrics":  {[]Response{alone(1, 0xa), alone(1, 0)}, Healthy},
	} {
		if got := Of(c.responses, nil); got.State != c.want {
			t.Errorf("%s: got %q, want %s", name, got.Text, c.want)
		}
	}
}

func TestOf_Problems(t *testing.T) {
	for text, want := range map[string]string{
		"Member m2" + otherHistorySuffix:            "Split: members have different histories",
		UnhealthyPrefix + "lagging): it is behind.": "Degraded: m1 (lagging) is unhealthy",
		"NOSPACE alarm": "Needs attention: 1 problem",
	} {
		r := alone(1, 0xa)
		p := urgentProblem(text, "")
		r.Activity.Problems = []*inspectpb.Problem{p}
		got := Of([]Response{r}, r.Activity.Problems)
		if got.Text != want || !got.Urgent || got.Covers(p) {
			t.Errorf("%s: got %+v, want %q", text, got, want)
		}
	}
}

func TestOf_PutsEachMemberOnOneSideOfASplit(t *testing.T) {
	members := func(foreign uint64) []*inspectpb.Peer {
		return []*inspectpb.Peer{
			{Id: 1, Name: "m1", OtherCluster: foreign == 1},
			{Id: 2, Name: "m2", OtherCluster: foreign == 2},
		}
	}
	v := Of([]Response{{ID: 1, Activity: &inspectpb.ActivityResponse{
		Members: members(2), Others: []*inspectpb.Numbers{{Member: 2, Members: members(1)}},
	}}}, nil)
	if want := "Split: members belong to different clusters: m1 to one; m2 to another"; v.Text != want {
		t.Errorf("got %q, want %q", v.Text, want)
	}
}
