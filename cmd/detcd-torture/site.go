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

// steadyBytes is what the steady updates of a second bring to the disks of all members together.
const steadyBytes = 20 * mib

// site is a cluster with its operator. A run has one for its storms, and others for a while: stock
// etcd's, and those that are restored from backups.
type site struct {
	runs    context.Context
	cluster *cluster.Cluster
	world   *load.World
	story   *chronicle
}

func (r *run) newSite(name string, program cluster.Program, members int) (*site, error) {
	config := cluster.Config{
		Program: program,
		Dir:     r.path(name),
		Members: members,
		TLS:     r.setup.tls,
		Fail:    func(err error) { r.fail(fmt.Errorf("%s: %w", name, err)) },
	}
	config.Flags, config.OwnFlags = r.setup.flags(r.collector)
	c, err := cluster.New(config)
	if err != nil {
		return nil, err
	}
	w := &load.World{Addresses: c.Addresses(), TLS: c.TLS, Detcd: program.Detcd, Fail: config.Fail,
		BulkKeys: int(r.setup.bulk / load.BulkValueBytes), SteadyBytes: steadyBytes / members,
		Ways: r.setup.ways, Stale: r.setup.stale, Tally: new(load.Tally)}
	if r.setup.quota > 0 { // the history between two compactions of the calm load must fit
		w.SteadyBytes = min(w.SteadyBytes, int(r.setup.quota/24))
	}
	s := &site{r.ctx, c, w, r.chronicle}
	r.sites.Store(new(append(slices.Clip(*r.sites.Load()), s)))
	return s, nil
}

// at does something as root at one member, on a connection of its own.
func (s *site) at(m *cluster.Member, do func(*way.Conn) error) error {
	conn, err := s.world.Dial(m.Client)
	if err != nil {
		return err
	}
	defer conn.Close()
	return do(conn)
}

// insist does it again and again, until it succeeds.
func (s *site) insist(
	what string,
	m *cluster.Member,
	do func(context.Context, *way.Conn) error,
) error {
	return load.Eventually(s.runs, what, func(ctx context.Context) error {
		return s.at(m, func(conn *way.Conn) error { return do(ctx, conn) })
	})
}

// found starts a new cluster, and fills it.
func (s *site) found(users bool) error {
	if err := s.mend(); err != nil {
		return err
	}
	if users {
		if err := s.addUsers(); err != nil {
			return fmt.Errorf("switch authentication on: %w", err)
		}
	}
	return s.fill()
}

func (s *site) fill() error {
	return s.at(s.cluster.Members[0], func(conn *way.Conn) error {
		ctx, cancel := context.WithTimeout(s.runs, 10*load.Patience)
		defer cancel()
		if err := s.world.Fill(ctx, conn); err != nil {
			return fmt.Errorf("a polite client fills the store: %w", err)
		}
		return nil
	})
}

// haveUsers makes clients log in.
func (s *site) haveUsers() {
	s.world.Root = way.NewLogin("root", "root")
	s.world.App = way.NewLogin("app", "app")
}

func (s *site) addUsers() error {
	ctx, cancel := context.WithTimeout(s.runs, load.Patience)
	defer cancel()
	defer s.haveUsers()
	return s.at(s.cluster.Members[0], func(conn *way.Conn) (errs error) {
		auth := pb.NewAuthClient(conn)
		did := func(_ any, err error) { errs = errors.Join(errs, err) }
		for _, name := range []string{"root", "app"} {
			did(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
			did(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
			did(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
		}
		all := &authpb.Permission{
			PermType: authpb.Permission_READWRITE,
			Key:      []byte{0},
			RangeEnd: []byte{0},
		}
		grant := &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: all}
		did(auth.RoleGrantPermission(ctx, grant))
		did(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
		return errs
	})
}

// serves says whether a member votes, and answers a linearizable read.
func (s *site) serves(ctx context.Context, m *cluster.Member) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.at(m, func(conn *way.Conn) error {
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

// mend starts the members that are down, and waits until all serve. It replaces a damaged one that
// refuses to run.
func (s *site) mend() error {
	if err := s.cluster.Start(); err != nil {
		return err
	}
	var refuses *cluster.Member
	err := load.Eventually(s.runs, "all members serve", func(ctx context.Context) error {
		for _, m := range s.cluster.Members {
			if m.Damaged() && !m.Runs() {
				refuses = m
			} else if err := s.serves(ctx, m); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		return nil
	})
	if err != nil || refuses == nil {
		return err
	}
	defer s.story.fault("%s refuses to run, and is replaced", refuses.Name)()
	return s.replace(refuses)
}

// restart stops a member in good order, and starts it with a program.
func (s *site) restart(m *cluster.Member, program cluster.Program) error {
	if err := m.Stop(); err != nil {
		return err
	}
	m.Program = program
	return s.mend()
}

// damaged is the member whose files were damaged; nil: none. There is one at most.
func (s *site) damaged() *cluster.Member {
	for _, m := range s.cluster.Members {
		if m.Damaged() {
			return m
		}
	}
	return nil
}

// sound is a member that will not end by itself.
func (s *site) sound() *cluster.Member {
	if first := s.cluster.Members[0]; !first.Damaged() {
		return first
	}
	return s.cluster.Members[1]
}

// status asks one member; nil if it does not answer soon.
func (s *site) status(m *cluster.Member) (status *pb.StatusResponse) {
	ctx, cancel := context.WithTimeout(s.runs, 5*time.Second)
	defer cancel()
	_ = s.at(m, func(conn *way.Conn) (err error) {
		status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	})
	return status
}

// leader is the member that says it leads; nil: none does.
func (s *site) leader() *cluster.Member {
	for _, m := range s.cluster.Members {
		if status := s.status(m); status != nil && status.Leader == status.Header.MemberId {
			return m
		}
	}
	return nil
}
