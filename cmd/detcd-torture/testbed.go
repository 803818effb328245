package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// steadyBytesPerSecond is the write rate of the steady updates, summed over all members' disks.
const steadyBytesPerSecond = 20 * mib

// testbed is a cluster with its clients and operator actions. A run has a main one, and temporary
// ones for stock etcd and for restored backups.
type testbed struct {
	runCtx  context.Context
	cluster *cluster.Cluster
	world   *load.World
	rec     *recorder
}

func (r *run) newTestbed(name string, program cluster.Program, members int) (*testbed, error) {
	config := cluster.Config{
		Program: program,
		Dir:     r.path(name),
		Members: members,
		TLS:     r.setup.tls,
		Fail:    func(err error) { r.fail(fmt.Errorf("%s: %w", name, err)) },
	}
	config.Flags, config.OwnFlags = r.setup.flags(r.collectorAddr)
	c, err := cluster.New(config)
	if err != nil {
		return nil, err
	}
	w := &load.World{Addresses: c.Addresses(), TLS: c.TLS, Detcd: program.Detcd, Fail: config.Fail,
		BulkKeys: int(r.setup.bulkBytes / load.BulkValueBytes), SteadyBytes: steadyBytesPerSecond / members,
		Protocols: r.setup.protocols, Stale: r.setup.serializable, Tally: new(load.Tally)}
	if r.setup.quota > 0 { // the fault-free load's revision history between two compactions must fit
		w.SteadyBytes = min(w.SteadyBytes, int(r.setup.quota/24))
	}
	tb := &testbed{r.ctx, c, w, r.recorder}
	r.testbeds.Store(new(append(slices.Clip(*r.testbeds.Load()), tb)))
	return tb, nil
}

// withConn calls do with a new connection to m, as root.
func (t *testbed) withConn(m *cluster.Member, do func(*protocol.Conn) error) error {
	conn, err := t.world.Dial(m.Client)
	if err != nil {
		return err
	}
	defer conn.Close()
	return do(conn)
}

// retry repeats withConn until it succeeds, or load.Eventually times out.
func (t *testbed) retry(
	desc string,
	m *cluster.Member,
	do func(context.Context, *protocol.Conn) error,
) error {
	return load.Eventually(t.runCtx, desc, func(ctx context.Context) error {
		return t.withConn(m, func(conn *protocol.Conn) error { return do(ctx, conn) })
	})
}

// bootstrap starts a new cluster, and fills it.
func (t *testbed) bootstrap(auth bool) error {
	if err := t.recoverCluster(); err != nil {
		return err
	}
	if auth {
		if err := t.enableAuth(); err != nil {
			return fmt.Errorf("enable authentication: %w", err)
		}
	}
	return t.fill()
}

func (t *testbed) fill() error {
	return t.withConn(t.cluster.Members[0], func(conn *protocol.Conn) error {
		ctx, cancel := context.WithTimeout(t.runCtx, 10*load.OpTimeout)
		defer cancel()
		if err := t.world.Fill(ctx, conn); err != nil {
			return fmt.Errorf("fill the store: %w", err)
		}
		return nil
	})
}

// setLogins makes clients authenticate.
func (t *testbed) setLogins() {
	t.world.Root = protocol.NewLogin("root", "root")
	t.world.App = protocol.NewLogin("app", "app")
}

func (t *testbed) enableAuth() error {
	ctx, cancel := context.WithTimeout(t.runCtx, load.OpTimeout)
	defer cancel()
	defer t.setLogins()
	return t.withConn(t.cluster.Members[0], func(conn *protocol.Conn) (errs error) {
		auth := pb.NewAuthClient(conn)
		collect := func(_ any, err error) { errs = errors.Join(errs, err) }
		for _, name := range []string{"root", "app"} {
			collect(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
			collect(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
			collect(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
		}
		allKeys := &authpb.Permission{
			PermType: authpb.Permission_READWRITE,
			Key:      []byte{0},
			RangeEnd: []byte{0},
		}
		grant := &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: allKeys}
		collect(auth.RoleGrantPermission(ctx, grant))
		collect(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
		return errs
	})
}

// checkServing checks that a member is a voter, and serves a linearizable read.
func (t *testbed) checkServing(ctx context.Context, m *cluster.Member) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return t.withConn(m, func(conn *protocol.Conn) error {
		if _, err := load.Revision(ctx, conn); err != nil {
			return err
		}
		status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		if status.GetIsLearner() {
			return errors.New("it is a learner")
		}
		return err
	})
}

// recoverCluster starts stopped members, and waits until all serve. It replaces a damaged member
// that refuses to run.
func (t *testbed) recoverCluster() error {
	if err := t.cluster.Start(); err != nil {
		return err
	}
	var failed *cluster.Member
	err := load.Eventually(t.runCtx, "all members serve", func(ctx context.Context) error {
		for _, m := range t.cluster.Members {
			if m.Damaged() && !m.Runs() {
				failed = m
			} else if err := t.checkServing(ctx, m); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		return nil
	})
	if err != nil || failed == nil {
		return err
	}
	defer t.rec.beginFault("%s refuses to run, and is replaced", failed.Name)()
	return t.replace(failed)
}

// restart stops a member gracefully, and starts it with program.
func (t *testbed) restart(m *cluster.Member, program cluster.Program) error {
	if err := m.Stop(); err != nil {
		return err
	}
	m.Program = program
	return t.recoverCluster()
}

// damagedMember returns the member with corrupted files, or nil. There is at most one.
func (t *testbed) damagedMember() *cluster.Member {
	for _, m := range t.cluster.Members {
		if m.Damaged() {
			return m
		}
	}
	return nil
}

// undamagedMember returns a member that will not exit because of corruption.
func (t *testbed) undamagedMember() *cluster.Member {
	if first := t.cluster.Members[0]; !first.Damaged() {
		return first
	}
	return t.cluster.Members[1]
}

// status returns a member's status, or nil if the call fails or times out.
func (t *testbed) status(m *cluster.Member) (status *pb.StatusResponse) {
	ctx, cancel := context.WithTimeout(t.runCtx, 5*time.Second)
	defer cancel()
	_ = t.withConn(m, func(conn *protocol.Conn) (err error) {
		status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	})
	return status
}

// leader returns a member that reports itself as the leader, or nil.
func (t *testbed) leader() *cluster.Member {
	for _, m := range t.cluster.Members {
		if status := t.status(m); status != nil && status.Leader == status.Header.MemberId {
			return m
		}
	}
	return nil
}
