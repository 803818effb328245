package main

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// alarms returns an error if one is up.
func alarms(ctx context.Context, conn *way.Conn) ([]*pb.AlarmMember, error) {
	up, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{})
	if len(up.GetAlarms()) > 0 {
		return up.Alarms, fmt.Errorf("an alarm is up: %v", up.Alarms)
	}
	return nil, err
}

// makeRoom does what docs/maintenance.md says, if a storm has filled the store. detcd's alarm then ends
// by itself; etcd needs more.
func (s *site) makeRoom() error {
	return s.insist("the alarm ends", s.sound(), func(ctx context.Context, conn *way.Conn) error {
		up, isUp := alarms(ctx, conn)
		if len(up) == 0 {
			return isUp
		}
		if err := s.world.CompactAll(ctx, conn); err != nil || s.world.Detcd {
			return errors.Join(err, isUp)
		}
		for _, m := range s.cluster.Members {
			isUp = errors.Join(isUp, s.defragment(ctx, m))
		}
		for _, a := range up {
			_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{
				Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
			isUp = errors.Join(isUp, err)
		}
		return isUp
	})
}

func (s *site) defragment(ctx context.Context, m *cluster.Member) error {
	return s.at(m, func(conn *way.Conn) error {
		_, err := pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})
		return err
	})
}
