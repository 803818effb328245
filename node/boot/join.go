package boot

import (
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// A member that joins a running cluster was added there (MemberAdd) with its peer URLs. It fetches
// the member list from the peers in --initial-cluster, and finds itself by those URLs. That yields
// its id, the cluster id and the other members.

// RetryInterval is the interval between two rounds of requests to the peers.
const RetryInterval = 500 * time.Millisecond

// fetchIdentity polls the peers for this member's identity, indefinitely while none responds. Peers
// that do not list this member, or list it as started, may be lagging, so it retries for
// Flags.OpTimeout. Then it fails, or accepts the started identity.
func (s *Start) fetchIdentity() (ident Identity, err error) {
	byName, names, err := s.parseInitialCluster()
	if err == nil {
		err = s.checkDistinct(byName)
	}
	if err != nil {
		return ident, err
	}
	if err := s.Peers.Prepare(); err != nil {
		return ident, err
	}
	var peerURLs []string
	for _, name := range names {
		if name != s.Name {
			peerURLs = append(peerURLs, byName[name]...)
		}
	}
	if done, _ := DoneRecoveries(s.FileSystem, s.DataDir); len(peerURLs) == 0 && done != nil {
		return ident, errors.New("this member has no data, and --recover has already run here, so " +
			"it does not bootstrap. To recover again, give the setting a new name. To start " +
			"empty, remove the setting, and any --initial-cluster-state=existing")
	}
	if len(peerURLs) == 0 {
		return ident, fmt.Errorf("--initial-cluster-state=existing: --initial-cluster=%s names no other member to ask about the cluster", s.InitialCluster)
	}
	s.Logger.Log(port.Info, "joining a running cluster", "data-dir", s.DataDir, "initial-cluster", s.InitialCluster)
	var firstRefusal port.Instant // time of the first unusable response, or 0
	for round := 1; ; round++ {
		ident, err = s.QueryPeers(peerURLs, byName, names)
		timedOut := firstRefusal != 0 && s.Peers.Now().Sub(firstRefusal) >= s.Timeout
		var mismatch *mismatchError
		switch {
		case err == nil && (!ident.Used || timedOut):
			s.Logger.Log(port.Info, "found this member in the cluster's member list", "local-member-id", ident.Self, "cluster-id", fmt.Sprintf("%x", ident.Cluster))
			return ident, nil
		case err == nil || errors.As(err, &mismatch):
			if firstRefusal == 0 {
				firstRefusal = s.Peers.Now()
			}
			if err == nil {
				err = fmt.Errorf("a member with the peer URLs %s has already participated in "+
					"cluster %x: its data is lost, or the responding peer is lagging",
					strings.Join(byName[s.Name], ","), ident.Cluster)
			} else if timedOut {
				return ident, err
			}
		}
		if round&(round-1) == 0 { // at powers of two
			s.Logger.Log(port.Warn, "waiting to join the cluster", "error", err)
		}
		if err := s.Peers.Wait(RetryInterval); err != nil {
			return ident, err
		}
	}
}

// QueryPeers queries each URL once, until a peer lists this member as unstarted.
func (s *Start) QueryPeers(urls []string, byName map[string][]string, names []string) (ident Identity, err error) {
	var errs []error
	for _, u := range urls {
		cluster, members, err := s.Peers.FetchMemberList(u)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", u, err))
			continue
		}
		c := s.compareMembers(byName, names, members)
		self := c.matched[s.Name]
		switch diffs := c.differences(); {
		case self == nil:
			err = notAddedError(u, cluster, members, byName[s.Name])
		case len(diffs) > 0:
			err = memberMismatchError(u, cluster, c)
		default:
			if ident = joinIdentity(cluster, self, members); !ident.Used {
				return ident, nil
			}
			continue
		}
		errs = append(errs, err)
	}
	if ident.Self != 0 {
		return ident, nil
	}
	return ident, fmt.Errorf("cannot fetch cluster info from peer urls: %w", errors.Join(errs...))
}

// joinIdentity returns the identity of self in the cluster that it joins.
func joinIdentity(cluster uint64, self *pb.Member, members []*pb.Member) (ident Identity) {
	ident.Self, ident.Cluster, ident.Used = port.MemberID(self.GetID()), cluster, self.GetName() != ""
	for _, m := range members {
		if m != self {
			ident.Joins = append(ident.Joins, core.Peer{ID: port.MemberID(m.GetID()), Name: m.GetName(), PeerURLs: m.GetPeerURLs()})
		}
	}
	return ident
}

// mismatchError means that a peer's member list contradicts this member's flags.
type mismatchError struct{ text string }

func (e *mismatchError) Error() string { return e.text }

// notAddedError reports that the cluster does not list this member.
func notAddedError(peerURL string, cluster uint64, members []*pb.Member, own []string) error {
	urls := strings.Join(own, ",")
	return &mismatchError{fmt.Sprintf("error validating peerURLs: no member of cluster %x has the peer "+
		"URLs %s, which --initial-cluster sets for this member; %s lists %s. Add this member "+
		"first: `detcdctl member add NAME --peer-urls=%s`, or start it with the peer URLs that "+
		"it was added with"+seeAdd, cluster, urls, peerURL, formatMembers(members),
		shellword.Quote(urls))}
}

// memberMismatchError reports how --initial-cluster differs from the member list. etcd has the same
// check, and these are its words.
func memberMismatchError(peerURL string, cluster uint64, c *comparison) error {
	mismatch := "unmatched member while checking PeerURLs"
	if len(c.members) != len(c.names) {
		mismatch = "member count is unequal"
	}
	return &mismatchError{fmt.Sprintf("error validating peerURLs: %s: --initial-cluster does not match "+
		"cluster %x, according to %s: %s. Start with --initial-cluster=%s",
		mismatch, cluster, peerURL, strings.Join(c.differences(), "; "),
		shellword.Quote(c.expectedFlag()))}
}
