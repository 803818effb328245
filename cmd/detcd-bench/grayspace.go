package main

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// lowSpace is enough for etcd to serve throughout a trial.
	lowSpace = 50 << 20
	// A member that has scarceSpace cannot store backlogBytes, even in its preallocated WAL.
	scarceSpace  = 2 << 20
	backlogBytes = 72 << 20
)

// leaveSpace acts like another program that fills the members' disks.
func leaveSpace(free uint64, members ...int) injector {
	return func(_ context.Context, t *grayTrial) error {
		for _, member := range members {
			t.log.Printf("leaving %d bytes free at member %d", free, member)
			if err := fillDisk(t.hosts.dataDirs[member], free); err != nil {
				return err
			}
		}
		return nil
	}
}

// outgrowDisk writes more than the sick member can store, so that it cannot rejoin a quorum.
func outgrowDisk(ctx context.Context, t *grayTrial) error {
	if err := leaveSpace(scarceSpace, sickMember)(ctx, t); err != nil {
		return err
	}
	sleep(ctx, 2*time.Second)                         // the member must notice before the writes begin
	values := valueSpec{bytes: 1 << 20, random: true} // compressed ones would fit
	leader := plainClient{t.members[t.leader()]}
	for i := range backlogBytes / values.bytes {
		_, err := leader.put(ctx, fmt.Sprint("backlog/", i), string(values.next()))
		if err != nil {
			t.log.Printf("a put of the backlog failed: %v", err)
		}
	}
	sleep(ctx, 2*time.Second) // etcd refuses any removal while peer connections are under 5 s old
	return nil
}

// removeHealthyMember requests the removal of the healthy follower, which the quorum needs.
func removeHealthyMember(ctx context.Context, t *grayTrial) error {
	status, err := pb.NewMaintenanceClient(t.members[2]).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return err
	}
	callCtx, cancel := context.WithTimeout(ctx, grayRequestTimeout)
	defer cancel()
	request := &pb.MemberRemoveRequest{ID: status.Header.MemberId}
	_, err = pb.NewClusterClient(t.members[t.leader()]).MemberRemove(callCtx, request)
	t.log.Printf("removal of member 2: error %v", err)
	t.check(checkRemoval, err != nil && callCtx.Err() == nil) // after a timeout it may yet apply
	return tryDelete(ctx, t)
}

// tryDelete checks at the end whether an operator could still delete data, through any member.
func tryDelete(ctx context.Context, t *grayTrial) error {
	t.check(checkDelete, false)
	t.sleepUntil(ctx, t.measure)
	t.atAllMembers(ctx, grayRequestTimeout, func(ctx context.Context, member int) {
		request := &pb.DeleteRangeRequest{Key: []byte(busyPrefix)}
		_, err := pb.NewKVClient(t.members[member]).DeleteRange(ctx, request)
		t.log.Printf("delete at member %d: error %v", member, err)
		if err == nil {
			t.check(checkDelete, true)
		}
	})
	return nil
}
