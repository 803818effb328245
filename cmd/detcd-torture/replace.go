package main

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// replace replaces a member that has lost its data, following docs/disaster-recovery.md.
func (t *testbed) replace(m *cluster.Member) error {
	m.Kill()
	other := t.cluster.Members[0]
	if other == m {
		other = t.cluster.Members[1]
	}
	// reconfigure retries a change, and checks the member list first, as a response may be lost.
	reconfigure := func(desc string, done func(*pb.Member) bool,
		apply func(context.Context, pb.ClusterClient, *pb.Member) error) error {
		return t.retry(m.Name+" is "+desc, other, func(ctx context.Context, conn *protocol.Conn) error {
			members := pb.NewClusterClient(conn)
			list, err := members.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			var listed *pb.Member
			for _, member := range list.Members {
				if slices.Contains(member.PeerURLs, m.PeerURL()) {
					listed = member
				}
			}
			if done(listed) {
				return nil
			}
			return apply(ctx, members, listed)
		})
	}
	err := reconfigure("removed", func(listed *pb.Member) bool { return listed == nil },
		func(ctx context.Context, c pb.ClusterClient, listed *pb.Member) error {
			_, err := c.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: listed.ID})
			return err
		})
	if err = errors.Join(err, context.Cause(t.runCtx)); err != nil {
		return err // keep the old data for debugging
	}
	if err := m.Wipe(); err != nil {
		return err
	}
	err = reconfigure("added", func(listed *pb.Member) bool { return listed != nil },
		func(ctx context.Context, c pb.ClusterClient, _ *pb.Member) error {
			add := &pb.MemberAddRequest{PeerURLs: []string{m.PeerURL()}, IsLearner: true}
			_, err := c.MemberAdd(ctx, add)
			return err
		})
	if err != nil {
		return err
	}
	// A new etcd member exits if the peer that it contacts has not applied its addition yet.
	for _, o := range t.cluster.Members {
		if o != m {
			err = errors.Join(err, load.Eventually(t.runCtx, o.Name+" serves",
				func(ctx context.Context) error { return t.checkServing(ctx, o) }))
		}
	}
	if err = errors.Join(err, m.Start()); err != nil {
		return err
	}
	err = reconfigure(
		"promoted",
		func(listed *pb.Member) bool { return listed != nil && !listed.IsLearner },
		func(ctx context.Context, c pb.ClusterClient, listed *pb.Member) error {
			_, err := c.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: listed.GetID()})
			return err
		},
	)
	if err != nil {
		return err
	}
	return t.recoverCluster()
}
