package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
	"github.com/detcd/detcd/node/inspectpb"
)

// call is a request with its method, and an empty response.
type call struct {
	method            string
	request, response proto.Message
}

// startAdmin starts the clients that make maintenance and auth calls, stream snapshots, and send
// invalid requests.
func startAdmin(p *Phase) {
	var calls []call
	p.spawn(p.Root, 50*time.Millisecond, func(ctx context.Context, c *client) error {
		if len(calls) == 0 {
			calls = slices.Concat(c.inspectCalls(), c.authCalls())
		}
		next := calls[0]
		calls = calls[1:]
		return c.conn.Invoke(ctx, next.method, next.request, next.response)
	})
	p.spawn(p.Root, 5*time.Second, func(ctx context.Context, c *client) error {
		defer c.disconnect() // the next step picks another protocol
		var err error
		if c.FaultFree &&
			c.conn.Kind >= protocol.Gzip { // these protocols take minutes on a busy machine
			address := c.conn.Address
			c.disconnect()
			c.conn, err = c.Dial(address)
			if err != nil {
				return err
			}
		}
		err = Backup(ctx, c.conn, io.Discard)
		if errors.Is(err, errBackupHash) {
			c.Fail(fmt.Errorf("at %s, over %v: %w", c.conn.Address, c.conn.Kind, err))
		} else if err == nil {
			c.markServed(servedBackup)
		}
		return err
	})
	// Each invalid request is sent at the start of a phase, so that a short phase sees all their
	// errors.
	sent := 0
	p.spawn(p.App, 10*time.Millisecond, func(ctx context.Context, c *client) error {
		all := invalidRequests()
		if sent >= len(all) {
			sleep(p.stopCtx, time.Second)
		}
		request := all[sent%len(all)]
		sent++
		_, err := sendKV(ctx, c.conn, request)
		if err == nil {
			c.Fail(fmt.Errorf("an invalid request was not rejected: %T %.200s",
				request, fmt.Sprint(request)))
		}
		return err
	})
}

func (c *client) inspectCalls() []call {
	all := []call{
		{pb.Maintenance_Status_FullMethodName, &pb.StatusRequest{}, &pb.StatusResponse{}},
		{pb.Maintenance_Alarm_FullMethodName, &pb.AlarmRequest{}, &pb.AlarmResponse{}},
		{pb.Maintenance_Hash_FullMethodName, &pb.HashRequest{}, &pb.HashResponse{}},
		{pb.Maintenance_HashKV_FullMethodName, &pb.HashKVRequest{}, &pb.HashKVResponse{}},
		{pb.Maintenance_Downgrade_FullMethodName, &pb.DowngradeRequest{Version: "3.0"},
			&pb.DowngradeResponse{}}, // is rejected
		{pb.Cluster_MemberList_FullMethodName, &pb.MemberListRequest{Linearizable: c.oneIn(2)},
			&pb.MemberListResponse{}},
		{pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesRequest{}, &pb.LeaseLeasesResponse{}},
		{pb.Auth_AuthStatus_FullMethodName, &pb.AuthStatusRequest{}, &pb.AuthStatusResponse{}},
		{pb.Auth_UserList_FullMethodName, &pb.AuthUserListRequest{}, &pb.AuthUserListResponse{}},
		{pb.Auth_RoleList_FullMethodName, &pb.AuthRoleListRequest{}, &pb.AuthRoleListResponse{}},
	}
	if !c.Detcd {
		return all
	}
	return append(all, []call{
		{inspectpb.Inspect_Usage_FullMethodName, &inspectpb.UsageRequest{Largest: 10},
			&inspectpb.UsageResponse{}},
		{inspectpb.Inspect_Find_FullMethodName, &inspectpb.FindRequest{Pattern: "7", Deleted: true},
			&inspectpb.FindResponse{}},
		{inspectpb.Inspect_History_FullMethodName, &inspectpb.HistoryRequest{Key: bulkKey(0)},
			&inspectpb.HistoryResponse{}},
		{inspectpb.Inspect_Activity_FullMethodName, &inspectpb.ActivityRequest{},
			&inspectpb.ActivityResponse{}},
		{inspectpb.Inspect_Report_FullMethodName, &inspectpb.ReportRequest{},
			&inspectpb.ReportResponse{}},
	}...)
}

// authCalls creates, changes and deletes a user and a role, even if authentication is disabled.
func (c *client) authCalls() []call {
	name := fmt.Sprint("guest", c.rand.Uint32())
	key := []byte("guest/")
	return []call{
		{pb.Auth_UserAdd_FullMethodName, &pb.AuthUserAddRequest{Name: name, Password: "first"},
			&pb.AuthUserAddResponse{}},
		{
			pb.Auth_RoleAdd_FullMethodName,
			&pb.AuthRoleAddRequest{Name: name},
			&pb.AuthRoleAddResponse{},
		},
		{pb.Auth_RoleGrantPermission_FullMethodName,
			&pb.AuthRoleGrantPermissionRequest{Name: name, Perm: &authpb.Permission{Key: key}},
			&pb.AuthRoleGrantPermissionResponse{}},
		{pb.Auth_UserGrantRole_FullMethodName, &pb.AuthUserGrantRoleRequest{User: name, Role: name},
			&pb.AuthUserGrantRoleResponse{}},
		{pb.Auth_UserChangePassword_FullMethodName,
			&pb.AuthUserChangePasswordRequest{Name: name, Password: "second"},
			&pb.AuthUserChangePasswordResponse{}},
		{
			pb.Auth_UserGet_FullMethodName,
			&pb.AuthUserGetRequest{Name: name},
			&pb.AuthUserGetResponse{},
		},
		{
			pb.Auth_RoleGet_FullMethodName,
			&pb.AuthRoleGetRequest{Role: name},
			&pb.AuthRoleGetResponse{},
		},
		{pb.Auth_RoleRevokePermission_FullMethodName,
			&pb.AuthRoleRevokePermissionRequest{Role: name, Key: key},
			&pb.AuthRoleRevokePermissionResponse{}},
		{
			pb.Auth_UserRevokeRole_FullMethodName,
			&pb.AuthUserRevokeRoleRequest{Name: name, Role: name},
			&pb.AuthUserRevokeRoleResponse{},
		},
		{pb.Auth_RoleDelete_FullMethodName, &pb.AuthRoleDeleteRequest{Role: name},
			&pb.AuthRoleDeleteResponse{}},
		{pb.Auth_UserDelete_FullMethodName, &pb.AuthUserDeleteRequest{Name: name},
			&pb.AuthUserDeleteResponse{}},
	}
}

// invalidRequests returns requests that must be rejected.
func invalidRequests() []proto.Message {
	key := []byte("mistake")
	put, get := &pb.PutRequest{Key: key}, &pb.RangeRequest{Key: key}
	return []proto.Message{
		&pb.PutRequest{},
		&pb.PutRequest{Key: key, Lease: 1},
		&pb.PutRequest{Key: key, IgnoreValue: true},
		&pb.PutRequest{Key: key, Value: filler[:1_600_000]},
		&pb.RangeRequest{Key: key, Revision: math.MaxInt64},
		&pb.RangeRequest{Key: key, Revision: 1}, // Fill has compacted it
		&pb.TxnRequest{Success: ops(put, put)},
		&pb.TxnRequest{Success: slices.Repeat(ops(get), 129)},
	}
}
