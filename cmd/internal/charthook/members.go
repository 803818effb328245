package charthook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/node/recovery"
)

// maxReplicas is the limit of the chart's schema.
const maxReplicas = 7

// Upgrade has the values that an upgrade is about to write to the ConfigMap.
type Upgrade struct {
	Replicas int
	// TLS is off, chart or cert-manager.
	TLS string
	// PodTemplate is a hash of the members' pod template.
	PodTemplate string
	Recovery    string
	// Rollback is set if the values are an earlier revision's.
	Rollback bool
}

// Dialer connects to members as root. The caller calls disconnect after use.
type Dialer func(endpoints []string) (_ clientv3.Cluster, disconnect func() error, _ error)

// PrepareMembers refuses an upgrade that would lose quorum. Otherwise it makes the member list
// equal the upgrade's pods, which the StatefulSet then creates or deletes.
func (r *Release) PrepareMembers(ctx context.Context, u Upgrade, dial Dialer) error {
	if u.Replicas < 1 || u.Replicas > maxReplicas {
		return fmt.Errorf("--replicas must be from 1 to %d", maxReplicas)
	}
	setting, err := recovery.Parse(u.Recovery)
	if err != nil { // each member would refuse its next start
		return fmt.Errorf("invalid recovery values: %w", err)
	}
	state, err := get[configMap](ctx, r.api, "configmaps/"+r.name)
	if err != nil || state == nil { // Argo CD runs this hook before the installation too
		return err
	}
	c, err := r.changeOf(state, u)
	previous, _ := recovery.Parse(state.Data[keyRecovery]) // an invalid one has not run
	c.editsRecovery = c.recovers && setting != nil && previous != nil &&
		previous.Name == setting.Name && previous.ID() != setting.ID()
	var ready []bool
	if err == nil {
		err = r.retry(ctx, func() error { // a pod may only be restarting
			ready = r.readiness(ctx, c.from)
			return r.checkQuorum(c, ready)
		})
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if c.recovers || !hasQuorum(ready) {
		r.logf("The member list stays as it is, as the cluster has no quorum or begins a recovery.")
		return nil
	}
	s := scaler{Release: r, change: c, ready: ready, scheme: "https"}
	if u.TLS == "off" {
		s.scheme = "http"
	}
	if c.from != c.to {
		return r.retry(ctx, func() error { return s.run(ctx, dial) })
	}
	// An interrupted scaling may have left a difference. That must not block other upgrades.
	if err := s.run(ctx, dial); err != nil {
		r.logf("The member list may differ from the pods: %v", err)
	}
	return nil
}

// changeOf compares an upgrade with the ConfigMap of the previous one.
func (r *Release) changeOf(state *configMap, u Upgrade) (change, error) {
	from, err := r.replicasOf(state)
	c := change{
		from: from, to: u.Replicas,
		restarts:     u.PodTemplate != state.Data[keyPodTemplate],
		recovers:     u.Recovery != "" && u.Recovery != state.Data[keyRecovery],
		rollsBack:    u.Rollback,
		bootstrapped: state.Data[keyState] != "",
	}
	switch {
	case err != nil:
		return c, err
	case u.TLS != state.Data[keyTLS]:
		return c, fmt.Errorf("TLS cannot change from %q to %q, as restarted members could not reach "+
			"the others. Keep tls.enabled and tls.certManager, or restore a backup into a new release",
			state.Data[keyTLS], u.TLS)
	case c.recovers && c.from != c.to:
		return c, fmt.Errorf("a recovery needs the member list that the running pods have. Keep "+
			"replicas=%d, and scale afterwards", c.from)
	}
	return c, nil
}

func (r *Release) replicasOf(state *configMap) (int, error) {
	n, err := strconv.Atoi(state.Data[keyReplicas])
	if err != nil || n < 1 || n > maxReplicas {
		return 0, fmt.Errorf("%s in the ConfigMap %s is %q: set it to the current number of members",
			keyReplicas, r.name, state.Data[keyReplicas])
	}
	return n, nil
}

// scaler changes the member list of a cluster that has a quorum.
type scaler struct {
	*Release
	change
	ready  []bool
	scheme string
}

func (s scaler) run(ctx context.Context, dial Dialer) error {
	var endpoints []string
	for i, ok := range s.ready[:min(s.from, s.to)] {
		if ok {
			endpoints = append(endpoints, s.url(s.scheme, i, 2379))
		}
	}
	cluster, disconnect, err := dial(endpoints)
	if err != nil {
		return err
	}
	defer disconnect()
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	list, err := cluster.MemberList(ctx)
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	ids, err := s.idsByPod(list.Members)
	if err != nil {
		return err
	}
	for _, pod := range s.removals(ids) {
		if _, err := cluster.MemberRemove(ctx, ids[pod]); err != nil {
			return fmt.Errorf("remove %s: %w", s.pod(pod), err)
		}
		s.logf("Removed %s (member %x). Its volume stays until the pod is added again.",
			s.pod(pod), ids[pod])
	}
	for pod := range s.to {
		if ids[pod] != 0 {
			continue
		}
		if err := s.add(ctx, cluster, pod); err != nil {
			return fmt.Errorf("add %s: %w", s.pod(pod), err)
		}
	}
	return nil
}

// idsByPod returns the member id of each pod, or 0.
func (s scaler) idsByPod(members []*pb.Member) (ids [maxReplicas]uint64, err error) {
	var urls []string
	for pod := range ids {
		urls = append(urls, s.url(s.scheme, pod, 2380))
	}
	for _, m := range members {
		pod := slices.IndexFunc(urls, func(u string) bool { return slices.Contains(m.PeerURLs, u) })
		if pod < 0 {
			return ids, fmt.Errorf("member %x at %q is no pod of this release, so new pods could not "+
				"join. Remove it first: see docs/maintenance.md#remove-a-member", m.ID, m.PeerURLs)
		}
		ids[pod] = m.ID
	}
	return ids, nil
}

// removals returns the pods to remove. Those that are down come first, so that no step has a
// weaker quorum than the first or the last.
func (s scaler) removals(ids [maxReplicas]uint64) []int {
	var down, up []int
	for pod := maxReplicas - 1; pod >= s.to; pod-- {
		switch {
		case ids[pod] == 0:
		case pod < s.from && s.ready[pod]:
			up = append(up, pod)
		default:
			down = append(down, pod)
		}
	}
	return append(down, up...)
}

// add adds a learner, which the leader promotes. The strict check would refuse a second voter
// before the first has started. A learner's pod is not ready, so the rolling update waits for it.
func (s scaler) add(ctx context.Context, cluster clientv3.Cluster, pod int) error {
	claim := "data-" + s.pod(pod)
	if pod < s.from {
		s.logf("%s has a pod, but was no member. If it exits, delete the claim %s and the pod.",
			s.pod(pod), claim)
	} else {
		// A removed member cannot start on its old data, and the quorum has all of it.
		for _, path := range []string{"persistentvolumeclaims/" + claim, "pods/" + s.pod(pod)} {
			err := s.api.call(ctx, http.MethodDelete, path, nil, nil)
			if err == nil {
				s.logf("Deleted %s, which an earlier member has left.", path)
			} else if !errors.Is(err, errNotFound) {
				return err
			}
		}
	}
	added, err := cluster.MemberAddAsLearner(ctx, []string{s.url(s.scheme, pod, 2380)})
	if err == nil {
		s.logf("Added %s (member %x).", s.pod(pod), added.Member.ID)
	}
	return err
}
