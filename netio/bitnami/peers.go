package bitnami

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
	"github.com/detcd/detcd/netio/discovery"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/transport"
)

// initialPeers returns a peer URL for each name in --initial-cluster.
func initialPeers(c *config.Member) map[string]string {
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
func (e *Environment) otherPods(c *config.Member) []string {
	if !e.onKubernetes || e.domain == "" || len(c.AdvertiseClientURLs) == 0 {
		return nil
	}
	pods := initialPeers(c)
	ordinal, err := strconv.Atoi(strings.TrimPrefix(e.pod, e.statefulSet+"-"))
	if err == nil && e.statefulSet != "" {
		for i := range ordinal {
			pods[fmt.Sprintf("%s-%d", e.statefulSet, i)] = ""
		}
	}
	delete(pods, c.Name)
	delete(pods, e.pod)
	return slices.SortedFunc(maps.Keys(pods), byOrdinal)
}

// bootstrapPod returns the pod without which this one must not bootstrap, or "" if there is none.
// It is the first pod: a StatefulSet of any size has that one, so it is a member of any earlier
// cluster.
func (e *Environment) bootstrapPod(c *config.Member) string {
	pods := e.otherPods(c)
	initial := initialPeers(c)
	if len(initial) > 1 { // ordinals need not start at 0
		pods = slices.DeleteFunc(pods, func(pod string) bool { return initial[pod] == "" })
	}
	// A discovery service chooses the initial members itself, and none responds before all have
	// registered.
	if len(pods) == 0 || discovery.UsesRegistry(&c.Discovery) {
		return ""
	}
	if len(initial) > 1 && byOrdinal(c.Name, pods[0]) < 0 {
		return ""
	}
	return pods[0]
}

// peerStatus is a pod's response at its peer URL, which needs neither a login nor a quorum.
type peerStatus struct {
	clusterID uint64 // 0 if it did not respond
	members   []*pb.Member
	err       error
}

// peerStatuses maps the other pods' names to their responses.
type peerStatuses map[string]*peerStatus

func (e *Environment) queryPeers(ctx context.Context, c *config.Member, peerTLS *tls.Credentials) peerStatuses {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	initial := initialPeers(c)
	statuses := peerStatuses{}
	var wg sync.WaitGroup
	for _, pod := range e.otherPods(c) {
		url := initial[pod]
		if url == "" && len(c.AdvertisePeerURLs) > 0 {
			url = e.podURL(pod, c.AdvertisePeerURLs[0])
		}
		status := &peerStatus{}
		statuses[pod] = status
		wg.Go(func() { *status = queryPeer(ctx, url, peerTLS) })
	}
	wg.Wait()
	return statuses
}

func queryPeer(ctx context.Context, url string, peerTLS *tls.Credentials) peerStatus {
	cluster, body, err := transport.FetchMemberList(ctx, url, peerTLS)
	if cluster != 0 && errors.Is(err, transport.ErrNoAnswer) {
		return peerStatus{clusterID: cluster} // it has no member list yet
	}
	list := &pb.MemberListResponse{}
	if err == nil {
		err = proto.Unmarshal(body, list)
	}
	return peerStatus{clusterID: cluster, members: list.GetMembers(), err: err}
}

// hasStarted reports whether a member has published its client URLs, which takes a quorum. The
// members of a snapshot that was only restored have not.
func hasStarted(m *pb.Member) bool { return len(m.ClientURLs) > 0 }

// members returns the member list of an existing cluster, or nil if no pod has reported one.
func (s peerStatuses) members() []*pb.Member {
	for _, pod := range slices.SortedFunc(maps.Keys(s), byOrdinal) {
		if slices.ContainsFunc(s[pod].members, hasStarted) {
			return s[pod].members
		}
	}
	return nil
}

// checkBootstrapPod returns an error unless that pod has the cluster ID that c would bootstrap.
func (s peerStatuses) checkBootstrapPod(c *config.Member, bootstrapPod string) error {
	status := s[bootstrapPod]
	if status.err != nil {
		return fmt.Errorf("pod %s does not answer, and may have the cluster's data; start it, as "+
			"this pod bootstraps only together with it: %w", bootstrapPod, status.err)
	}
	own, err := server.BootFlags(c).InitialMembers() // the server reports invalid flags
	if err == nil && own.Cluster != status.clusterID {
		return fmt.Errorf("pod %s has cluster ID %x, but this pod would bootstrap %x; if this "+
			"persists, give all pods the same ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_TOKEN",
			bootstrapPod, status.clusterID, own.Cluster)
	}
	return nil
}
