package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/transport"
)

// initialPeers returns a peer URL for each name in --initial-cluster.
func initialPeers(c *server.Config) map[string]string {
	peers := map[string]string{}
	for member := range strings.SplitSeq(c.InitialCluster, ",") {
		name, url, _ := strings.Cut(strings.TrimSpace(member), "=")
		if name != "" {
			peers[name] = url
		}
	}
	return peers
}

// byOrdinal orders the pod names of a StatefulSet.
func byOrdinal(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }

// otherPods returns the names of the pods in --initial-cluster and of those with a lower ordinal,
// in order and without this one.
func (e *Environment) otherPods(c *server.Config) []string {
	if !e.kubernetes || e.domain == "" || len(c.AdvertiseClientURLs) == 0 {
		return nil
	}
	pods := initialPeers(c)
	ordinal, err := strconv.Atoi(strings.TrimPrefix(e.pod, e.set+"-"))
	if err == nil && e.set != "" {
		for i := range ordinal {
			pods[fmt.Sprintf("%s-%d", e.set, i)] = ""
		}
	}
	delete(pods, c.Name)
	delete(pods, e.pod)
	return slices.SortedFunc(maps.Keys(pods), byOrdinal)
}

// founder returns the pod without which this one must not bootstrap, or "" if there is none. It is
// the first pod: a StatefulSet of any size has that one, so it is a member of any earlier cluster.
func (e *Environment) founder(c *server.Config) string {
	pods := e.otherPods(c)
	initial := initialPeers(c)
	if len(initial) > 1 { // ordinals need not start at 0
		pods = slices.DeleteFunc(pods, func(pod string) bool { return initial[pod] == "" })
	}
	// A discovery service admits the founders itself, and none answers before all have registered.
	if len(pods) == 0 || c.Discovery.Registers() {
		return ""
	}
	if len(initial) > 1 && byOrdinal(c.Name, pods[0]) < 0 {
		return ""
	}
	return pods[0]
}

// answer is what a pod reports at its peer URL, which needs neither a login nor a quorum.
type answer struct {
	cluster uint64 // 0 if it did not answer
	members []*pb.Member
	err     error
}

// survey has the answers of the other pods, by name.
type survey map[string]*answer

func (e *Environment) survey(ctx context.Context, c *server.Config, peer *tls.Credentials) survey {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	initial := initialPeers(c)
	found := survey{}
	var asking sync.WaitGroup
	for _, pod := range e.otherPods(c) {
		url := initial[pod]
		if url == "" && len(c.AdvertisePeerURLs) > 0 {
			url = e.podURL(pod, c.AdvertisePeerURLs[0])
		}
		a := &answer{}
		found[pod] = a
		asking.Go(func() { *a = inquire(ctx, url, peer) })
	}
	asking.Wait()
	return found
}

func inquire(ctx context.Context, url string, peer *tls.Credentials) answer {
	cluster, about, err := transport.Inquire(ctx, url, peer)
	if cluster != 0 && errors.Is(err, transport.ErrNoAnswer) {
		return answer{cluster: cluster} // it has no member list yet
	}
	list := &pb.MemberListResponse{}
	if err == nil {
		err = proto.Unmarshal(about, list)
	}
	return answer{cluster: cluster, members: list.GetMembers(), err: err}
}

// hasStarted reports whether a member has published its client URLs, which takes a quorum. The
// members of a snapshot that was only restored have not.
func hasStarted(m *pb.Member) bool { return len(m.ClientURLs) > 0 }

// members returns the member list of an existing cluster, or nil if no pod has reported one.
func (s survey) members() []*pb.Member {
	for _, pod := range slices.SortedFunc(maps.Keys(s), byOrdinal) {
		if slices.ContainsFunc(s[pod].members, hasStarted) {
			return s[pod].members
		}
	}
	return nil
}

// checkFounder returns an error unless the founder has the cluster ID that c would bootstrap.
func (s survey) checkFounder(c *server.Config, founder string) error {
	a := s[founder]
	if a.err != nil {
		return fmt.Errorf("pod %s does not answer, and may have the cluster's data; start it, as "+
			"this pod bootstraps only together with it: %w", founder, a.err)
	}
	own, err := config.Flags(c).Founders() // the server reports invalid flags
	if err == nil && own.Cluster != a.cluster {
		return fmt.Errorf("pod %s has cluster ID %x, but this pod would bootstrap %x; if this "+
			"persists, give all pods the same ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_TOKEN",
			founder, a.cluster, own.Cluster)
	}
	return nil
}
