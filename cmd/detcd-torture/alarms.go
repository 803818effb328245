package main

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// activeAlarms returns the active alarms, with an error if there are any.
func activeAlarms(ctx context.Context, conn *protocol.Conn) ([]*pb.AlarmMember, error) {
	resp, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{})
	if len(resp.GetAlarms()) > 0 {
		return resp.Alarms, fmt.Errorf("active alarms: %v", resp.Alarms)
	}
	return nil, err
}

// clearAlarms follows docs/maintenance.md if a storm has exceeded the quota. detcd clears its alarm
// after the compaction; etcd must also be defragmented and disarmed.
func (t *testbed) clearAlarms() error {
	return t.retry("clear the alarms", t.undamagedMember(), func(ctx context.Context, conn *protocol.Conn) error {
		alarms, alarmErr := activeAlarms(ctx, conn)
		if len(alarms) == 0 {
			return alarmErr
		}
		if err := t.world.CompactAll(ctx, conn); err != nil || t.world.Detcd {
			return errors.Join(err, alarmErr)
		}
		for _, m := range t.cluster.Members {
			alarmErr = errors.Join(alarmErr, t.defragment(ctx, m))
		}
		for _, a := range alarms {
			_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{
				Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm})
			alarmErr = errors.Join(alarmErr, err)
		}
		return alarmErr
	})
}

func (t *testbed) defragment(ctx context.Context, m *cluster.Member) error {
	return t.withConn(m, func(conn *protocol.Conn) error {
		_, err := pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})
		return err
	})
}
