package runbook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// asRoot makes requests at a machine, or at any voter for machine 0, until they succeed.
func (o *operator) asRoot(machine int, do func(context.Context, *clientv3.Client) error) error {
	if machine == 0 {
		machine = o.expected.where(expectedMachine.serves)[0]
	}
	return o.await(func() error { return o.services[machine].call("root", do) })
}

// unlessDone drops the errors which say that an earlier attempt has made the change.
func unlessDone(_ any, err error) error {
	if slices.Contains([]error{rpctypes.ErrUserAlreadyExist, rpctypes.ErrRoleAlreadyExist,
		rpctypes.ErrRoleNotGranted, rpctypes.ErrPermissionNotGranted, rpctypes.ErrCompacted}, err) {
		return nil
	}
	return err
}

// grantRole gives a user a role that may read and write all keys.
func grantRole(ctx context.Context, c *clientv3.Client, user, role string) error {
	return errors.Join(
		unlessDone(c.RoleAdd(ctx, role)),
		unlessDone(c.RoleGrantPermission(ctx, role, "\x00", "\x00",
			clientv3.PermissionType(clientv3.PermReadWrite))),
		unlessDone(c.UserGrantRole(ctx, user, role)))
}

// provision sets up the users of a new cluster, or of one that may have lost recent changes.
func (o *operator) provision(ctx context.Context, c *clientv3.Client) (err error) {
	for _, user := range []string{"root", "app"} {
		err = errors.Join(err, unlessDone(c.UserAdd(ctx, user, password)),
			grantRole(ctx, c, user, user))
	}
	if err == nil && o.expected.auth {
		_, err = c.AuthEnable(ctx)
	}
	return err
}

// administer carries out an action that only takes requests.
func (o *operator) administer(a action) error {
	return o.asRoot(a.machine, func(ctx context.Context, c *clientv3.Client) error {
		switch a.verb {
		case "auth":
			return unlessDone(c.AuthEnable(ctx))
		case "password":
			return unlessDone(c.UserChangePassword(ctx, "app", password))
		case "grant":
			role := fmt.Sprint("role", o.step)
			return errors.Join(unlessDone(c.RoleAdd(ctx, role)),
				unlessDone(c.UserGrantRole(ctx, "app", role)))
		case "regrant":
			var err error
			if a.arg == "role" {
				err = unlessDone(c.UserRevokeRole(ctx, "app", "app"))
			} else {
				err = unlessDone(c.RoleRevokePermission(ctx, "app", "\x00", "\x00"))
			}
			return errors.Join(err, grantRole(ctx, c, "app", "app"))
		case "compact":
			head, err := c.Get(ctx, prefix)
			if err != nil {
				return err
			}
			return unlessDone(c.Compact(ctx, head.Header.Revision))
		case "defrag":
			return unlessDone(c.Defragment(ctx, c.Endpoints()[0]))
		}
		o.T.Fatalf("unknown action %q", a)
		return nil
	})
}

// moveLeader asks each voter in turn, as only the leader accepts the request.
func (o *operator) moveLeader(to *Service) error {
	status, err := to.status()
	if err != nil {
		return err
	}
	request := &pb.MoveLeaderRequest{TargetID: status.Header.MemberId}
	for _, svc := range o.cluster(expectedMachine.serves) {
		err = o.root.post(svc, "maintenance/transfer-leadership", request, &pb.MoveLeaderResponse{})
		if err == nil {
			break
		}
	}
	return err
}

// rotateCertificate replaces a member's files, and waits until it serves the new certificate.
func (o *operator) rotateCertificate(svc *Service) error {
	issued := svc.Machine.issue("member")
	return o.await(func() error {
		client := o.newJSONClient("").http // for a new handshake
		client.Timeout = attemptTimeout
		response, err := client.Get(svc.ClientURL() + "/version")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if !response.TLS.PeerCertificates[0].Equal(issued) {
			return fmt.Errorf("%v serves its old certificate", svc)
		}
		return nil
	})
}

// diskSize is the size of a disk that can be filled. Only its used part takes memory.
const diskSize = 2 << 30

// mountDisks mounts a disk on each machine that a sequence fills. If mounts are not permitted, it
// returns the sequence without those actions, on which no other depends.
func (o *operator) mountDisks(s sequence) sequence {
	for i := 1; i <= oracleMachines; i++ {
		fills := func(a action) bool { return a.verb == "fill" && a.machine == i }
		if !slices.ContainsFunc(s, fills) {
			continue
		}
		err := o.Machine(i).mountTmpfs(0, diskSize)
		if err != syscall.EPERM && err != syscall.EACCES {
			o.must(err)
			continue
		}
		o.T.Logf("fill m%d is left out: it needs root for mount points", i)
		s = slices.DeleteFunc(s, fills)
	}
	return s
}

func (m *Machine) mountTmpfs(flags uintptr, size uint64) error {
	return syscall.Mount("tmpfs", m.Path("/var/lib"), "tmpfs", flags, fmt.Sprint("size=", size))
}

// fillDisk takes a member's free space until it fails, checks the applications, and frees it.
func (o *operator) fillDisk(full *Service) error {
	m := full.Machine
	defer func() { o.must(m.mountTmpfs(syscall.MS_REMOUNT, diskSize)) }()
	o.Eventually("shrink the disk", func() error { // fails if the member has just written more
		var disk syscall.Statfs_t
		o.must(syscall.Statfs(m.Path("/var/lib"), &disk))
		return m.mountTmpfs(syscall.MS_REMOUNT, (disk.Blocks-disk.Bfree)*uint64(disk.Bsize)+2<<20)
	})
	ballast := &pb.PutRequest{Key: []byte("ballast"), Value: make([]byte, 128<<10)}
	err := o.await(func() error { // etcd fails only once its database has to grow
		if o.root.post(full, "kv/put", ballast, &pb.PutResponse{}) == nil ||
			o.ledger.put(full) == nil {
			return fmt.Errorf("%v still accepts writes", full)
		}
		return nil
	})
	if err != nil || o.apps == nil {
		return err
	}
	return o.apps.checkFully()
}
