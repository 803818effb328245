package rehearsal

import (
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
)

const initialCluster = "a=http://a:2380,b=http://b:2380,c=http://c:2380"

func urlOf(name string) string { return "http://" + name + ":2380" }

// resolve knows each host also by a name in the domain "local".
func resolve(hostPort string) (string, error) {
	return strings.Replace(hostPort, ".local", "", 1), nil
}

// peers stands in for the members b and c of a healthy cluster. The bench is the member a.
type peers struct {
	cluster uint64
	ids     [3]port.MemberID
	// unstarted is set once a has a new id. replaced is its predecessor, after a repair.
	unstarted bool
	replaced  port.MemberID
	now       port.Instant
}

func newPeers(self boot.Identity) peers {
	return peers{cluster: self.Cluster, ids: [3]port.MemberID{self.Self, 2, 3}, now: 1}
}

// addAgain removes the member a, and adds a new one at its address.
func (p *peers) addAgain() {
	p.ids[0]++
	p.unstarted = true
}

// Prepare implements boot.Others, as do the following methods.
func (p *peers) Prepare() error { return nil }

func (p *peers) FetchMemberList(string) (cluster uint64, members []*pb.Member, err error) {
	for i, name := range []string{"a", "b", "c"} {
		m := &pb.Member{ID: uint64(p.ids[i]), PeerURLs: []string{urlOf(name)}}
		if i > 0 || !p.unstarted {
			m.Name = name
			m.ClientURLs = []string{"http://" + name + ":2379"}
		}
		members = append(members, m)
	}
	return p.cluster, members, nil
}

func (p *peers) RequestReplacement(
	_ string, _ uint64, old port.MemberID, _ boot.ReplacementRequest,
) (string, error) {
	switch old {
	case p.replaced:
	case p.ids[0]:
		p.replaced = old
		p.addAgain()
	default:
		return call.ErrRemovedBefore.Error(), nil
	}
	return "", nil
}

func (p *peers) Wait(d time.Duration) error {
	p.now += port.Instant(d)
	if p.now > port.Instant(time.Minute) {
		return errors.New("the start waits, although its peers respond")
	}
	return nil
}

func (p *peers) Now() port.Instant { return p.now }
