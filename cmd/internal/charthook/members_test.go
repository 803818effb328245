package charthook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// fakeCluster records member changes among the API's writes. Pod N has the member id N+1.
type fakeCluster struct {
	clientv3.Cluster
	members []*pb.Member
	api     *fakeAPI
}

func (c *fakeCluster) MemberList(context.Context, ...clientv3.OpOption) (
	*clientv3.MemberListResponse, error) {
	if c.members == nil {
		return nil, errors.New("permission denied")
	}
	return &clientv3.MemberListResponse{Members: c.members}, nil
}

func (c *fakeCluster) MemberRemove(_ context.Context, id uint64) (
	*clientv3.MemberRemoveResponse, error) {
	c.api.writes = append(c.api.writes, fmt.Sprint("remove ", id-1))
	return nil, nil
}

func (c *fakeCluster) MemberAddAsLearner(_ context.Context, urls []string) (
	*clientv3.MemberAddResponse, error) {
	pod := strings.TrimSuffix(strings.TrimPrefix(urls[0], "https://kv-"), ".kv.ns.svc:2380")
	c.api.writes = append(c.api.writes, "add "+pod)
	return &clientv3.MemberAddResponse{Member: &pb.Member{}}, nil
}

func TestPrepareMembers(t *testing.T) {
	const deleted = "DELETE persistentvolumeclaims/data-kv-"
	for name, c := range map[string]struct {
		pods               string // see newRelease
		listed             string // the pods that are members, by default all; "none" fails the call
		to                 int
		restarts, rollback bool
		recovery, tls      string
		unbootstrapped     bool
		steps, refusal     string
	}{
		"nothing changes":       {pods: "-++", to: 3},
		"restart":               {pods: "+++", to: 3, restarts: true},
		"restart a sole member": {pods: "+", to: 1, restarts: true},
		"restart, last down":    {pods: "++-", to: 3, restarts: true},
		"restart, one of five":  {pods: "-++++", to: 5, restarts: true},
		"restart, no quorum":    {pods: "---", to: 3, restarts: true},
		"restart, no access":    {pods: "+++", listed: "none", to: 3, restarts: true},
		"restart, first down":   {pods: "-++", to: 3, restarts: true, refusal: "kv-0 is not ready"},
		"restart, two of five":  {pods: "+--++", to: 5, restarts: true, refusal: "kv-1, kv-2 are"},

		"grow":            {pods: "+", to: 3, steps: deleted + "1,add 1," + deleted + "2,add 2"},
		"grow again":      {pods: "+++", listed: "0123", to: 5, steps: deleted + "4,add 4"},
		"grow, one down":  {pods: "++-", to: 5, refusal: "would lose quorum"},
		"grow, no quorum": {pods: "---", to: 5, refusal: "Keep replicas=3"},
		"grow, no access": {pods: "+++", listed: "none", to: 5, refusal: "permission denied"},
		"grow, stranger":  {pods: "+++", listed: "0129", to: 5, refusal: "member a at"},

		"shrink":              {pods: "+-+-+", to: 1, steps: "remove 3,remove 1,remove 4,remove 2"},
		"shrink to a failure": {pods: "-++", to: 1, refusal: "would lose quorum"},
		"shrink and restart":  {pods: "+-+++", to: 3, refusal: "would lose quorum"},
		"shrink, no quorum":   {pods: "---", to: 1, refusal: "needs a quorum"},
		"shrink, never ready": {pods: "-----", to: 3, unbootstrapped: true},

		"revert a growth":           {pods: "+++", listed: "0123", to: 3, steps: "remove 3"},
		"revert a stuck growth":     {pods: "+--", to: 1, steps: "remove 2,remove 1"},
		"keep a running pod's data": {pods: "++-", listed: "01", to: 3, steps: "add 2"},

		"recover":            {pods: "-++", listed: "1", to: 3, restarts: true, recovery: "new from=/a"},
		"recover and scale":  {pods: "+++", to: 1, recovery: "new from=/a", refusal: "scale afterwards"},
		"correct a recovery": {pods: "---", to: 3, recovery: "old from=/b"},
		"edit a done one":    {pods: "+++", to: 3, recovery: "old from=/b", refusal: "a new name"},
		"invalid recovery":   {pods: "---", to: 3, recovery: "new from=b", refusal: "invalid"},
		"roll back":          {pods: "+++", to: 3, rollback: true},
		"roll back to a recovery": {pods: "+++", to: 3, rollback: true, recovery: "new from=/a",
			refusal: "would replace"},
		"change TLS": {pods: "+++", to: 3, tls: "off", refusal: "TLS cannot change"},
	} {
		t.Run(name, func(t *testing.T) {
			r, api := newRelease(t, c.pods)
			state := map[string]string{keyReplicas: fmt.Sprint(len(c.pods)), keyTLS: "chart",
				keyPodTemplate: "false", keyRecovery: "old from=/a", keyState: "existing"}
			if c.unbootstrapped {
				delete(state, keyState)
			}
			api.setState(state)
			for pod := range maxReplicas {
				api.objects[fmt.Sprint("persistentvolumeclaims/data-kv-", pod)] = nil
			}
			cluster := &fakeCluster{api: api}
			for _, digit := range strings.TrimPrefix(cmp.Or(c.listed, "0123456"[:len(c.pods)]), "none") {
				pod := int(digit - '0')
				cluster.members = append(cluster.members,
					&pb.Member{ID: uint64(pod + 1), PeerURLs: []string{r.url("https", pod, 2380)}})
			}
			dial := func(endpoints []string) (clientv3.Cluster, func() error, error) {
				if slices.Contains(endpoints, r.url("https", c.to, 2379)) {
					t.Errorf("%q has a member that will be removed", endpoints)
				}
				return cluster, func() error { return nil }, nil
			}
			err := r.PrepareMembers(t.Context(), Upgrade{
				Replicas: c.to, TLS: cmp.Or(c.tls, "chart"), Recovery: cmp.Or(c.recovery, "old from=/a"),
				Rollback:    c.rollback,
				PodTemplate: fmt.Sprint(c.restarts || c.to != len(c.pods)),
			}, dial)
			if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("error %v, want %q", err, c.refusal)
			}
			if steps := strings.Join(api.writes, ","); steps != c.steps {
				t.Errorf("the steps are %q, want %q", steps, c.steps)
			}
		})
	}
}

// Argo CD runs the pre-upgrade hook before the first sync too.
func TestPrepareMembers_PassesBeforeTheInstallation(t *testing.T) {
	r, api := newRelease(t, "")
	err := r.PrepareMembers(t.Context(), Upgrade{Replicas: 3, TLS: "chart"}, nil)
	if err != nil || len(api.writes) > 0 {
		t.Errorf("error %v, writes %q", err, api.writes)
	}
}
