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
	"github.com/detcd/detcd/cmd/detcd-torture/way"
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
		Ways: r.setup.protocols, Stale: r.setup.serializable, Tally: new(load.Tally)}
	if r.setup.quota > 0 { // the calm load's revision history between two compactions must fit
		w.SteadyBytes = min(w.SteadyBytes, int(r.setup.quota/24))
	}
	s := &testbed{r.ctx, c, w, r.recorder}
	r.testbeds.Store(new(append(slices.Clip(*r.testbeds.Load()), s)))
	return s, nil
}

// withConn calls do with a new connection to m, as root.
func (s *testbed) withConn(m *cluster.Member, do func(*way.Conn) error) error {
	conn, err := s.world.Dial(m.Client)
	if err != nil {
		return err
	}
	defer conn.Close()
	return do(conn)
}

// retry repeats withConn until it succeeds, or load.Eventually times out.
func (s *testbed) retry(
	desc string,
	m *cluster.Member,
	do func(context.Context, *way.Conn) error,
) error {
	return load.Eventually(s.runCtx, desc, func(ctx context.Context) error {
		return s.withConn(m, func(conn *way.Conn) error { return do(ctx, conn) })
	})
}

// bootstrap starts a new cluster, and fills it.
func (s *testbed) bootstrap(auth bool) error {
	if err := s.recoverCluster(); err != nil {
		return err
	}
	if auth {
		if err := s.enableAuth(); err != nil {
			return fmt.Errorf("enable authentication: %w", err)
		}
	}
	return s.fill()
}

func (s *testbed) fill() error {
	return s.withConn(s.cluster.Members[0], func(conn *way.Conn) error {
		ctx, cancel := context.WithTimeout(s.runCtx, 10*load.Patience)
		defer cancel()
		if err := s.world.Fill(ctx, conn); err != nil {
			return fmt.Errorf("fill the store: %w", err)
		}
		return nil
	})
}

// setLogins makes clients authenticate.
func (s *testbed) setLogins() {
	s.world.Root = way.NewLogin("root", "root")
	s.world.App = way.NewLogin("app", "app")
}

func (s *testbed) enableAuth() error {
	ctx, cancel := context.WithTimeout(s.runCtx, load.Patience)
	defer cancel()
	defer s.setLogins()
	return s.withConn(s.cluster.Members[0], func(conn *way.Conn) (errs error) {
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
func (s *testbed) checkServing(ctx context.Context, m *cluster.Member) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.withConn(m, func(conn *way.Conn) error {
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
func (s *testbed) recoverCluster() error {
	if err := s.cluster.Start(); err != nil {
		return err
	}
	var failed *cluster.Member
	err := load.Eventually(s.runCtx, "all members serve", func(ctx context.Context) error {
		for _, m := range s.cluster.Members {
			if m.Damaged() && !m.Runs() {
				failed = m
			} else if err := s.checkServing(ctx, m); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		return nil
	})
	if err != nil || failed == nil {
		return err
	}
	defer s.rec.beginFault("%s refuses to run, and is replaced", failed.Name)()
	return s.replace(failed)
}

// restart stops a member gracefully, and starts it with program.
func (s *testbed) restart(m *cluster.Member, program cluster.Program) error {
	if err := m.Stop(); err != nil {
		return err
	}
	m.Program = program
	return s.recoverCluster()
}

// damagedMember returns the member with corrupted files, or nil. There is at most one.
func (s *testbed) damagedMember() *cluster.Member {
	for _, m := range s.cluster.Members {
		if m.Damaged() {
			return m
		}
	}
	return nil
}

// undamagedMember returns a member that will not exit because of corruption.
func (s *testbed) undamagedMember() *cluster.Member {
	if first := s.cluster.Members[0]; !first.Damaged() {
		return first
	}
	return s.cluster.Members[1]
}

// status returns a member's status, or nil if the call fails or times out.
func (s *testbed) status(m *cluster.Member) (status *pb.StatusResponse) {
	ctx, cancel := context.WithTimeout(s.runCtx, 5*time.Second)
	defer cancel()
	_ = s.withConn(m, func(conn *way.Conn) (err error) {
		status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	})
	return status
}

// leader returns a member that reports itself as the leader, or nil.
func (s *testbed) leader() *cluster.Member {
	for _, m := range s.cluster.Members {
		if status := s.status(m); status != nil && status.Leader == status.Header.MemberId {
			return m
		}
	}
	return nil
}
