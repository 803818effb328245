package runbook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
)

// Violations of the final check. Unlike a failed request, they are not retried.
var (
	errSplit   = errors.New("the members are not one cluster")
	errLost    = acktest.ErrLost
	errHashes  = errors.New("the hashes differ")
	errAuthOff = errors.New("authentication is off")
	violations = []error{errSplit, errLost, errHashes, errAuthOff, errStale, errStuck}
)

// addedPort is the client port of the member that the final check adds.
const addedPort = 9379

// Check is the final check without adding a member, for use between two runbooks.
func (s *Site) Check() {
	s.T.Helper()
	s.must(s.checkOutcome())
	s.Writer.Resume()
}

// checkOutcome checks the runbooks so far and the cluster in use. It leaves the writer paused.
func (s *Site) checkOutcome() error {
	s.T.Helper()
	for _, r := range s.runbooks {
		if err := r.checkComplete(); err != nil {
			return err
		}
	}
	c := s.inUse()
	if len(c) < 3 {
		return fmt.Errorf("a run must end with at least 3 members, not %d", len(c))
	}
	s.Writer.Resume()
	s.Writer.Await(10)
	s.Writer.Pause()
	return s.checkCluster(c)
}

// finalCheck ends every run.
func (s *Site) finalCheck() error {
	s.T.Helper()
	err := s.checkOutcome()
	if err != nil {
		return err
	}
	c := s.inUse()
	added, err := s.addMember(c[0])
	if err == nil && s.AfterJoin != nil {
		s.AfterJoin(added)
	}
	if err == nil {
		err = s.checkCluster(append(slices.Clone(c), added))
	}
	if err != nil {
		return fmt.Errorf("with a new member: %w", err)
	}
	return nil
}

func (s *Site) checkCluster(c Cluster) error {
	var errs []error
	for _, check := range []func(Cluster) error{s.checkWrites, checkMembers, checkHashes, checkAuth} {
		err := retry(func() error { return check(c) })
		errs = append(errs, err)
		if err != nil && !isViolation(err) {
			break
		}
	}
	return errors.Join(errs...)
}

func isViolation(err error) bool {
	return slices.ContainsFunc(violations, func(v error) bool { return errors.Is(err, v) })
}

// each calls requests with a client of each member, until the first error.
func (c Cluster) each(user string, requests func(context.Context, *clientv3.Client) error) error {
	for _, svc := range c {
		if err := svc.call(user, requests); err != nil {
			return err
		}
	}
	return nil
}

// checkWrites reads as app, so it also checks that this user and its permission have survived.
func (s *Site) checkWrites(c Cluster) error {
	return c.each("app", func(ctx context.Context, client *clientv3.Client) error {
		response, err := client.Get(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		return acktest.Check(s.Writer.acked.Writes(), response.Kvs)
	})
}

// checkMembers checks that each member lists exactly these members, all as voters.
func checkMembers(c Cluster) error {
	var running []uint64
	var lists []*clientv3.MemberListResponse
	err := c.each("root", func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(ctx)
		if err == nil {
			running = append(running, list.Header.MemberId)
			lists = append(lists, list)
		}
		return err
	})
	if err != nil {
		return err
	}
	unexpected := func(m *pb.Member) bool { return m.IsLearner || !slices.Contains(running, m.ID) }
	for i, list := range lists {
		if list.Header.ClusterId != lists[0].Header.ClusterId || len(list.Members) != len(c) ||
			slices.ContainsFunc(list.Members, unexpected) {
			return fmt.Errorf("%w: %v is in cluster %x with %v, and %v are running",
				errSplit, c[i], list.Header.ClusterId, list.Members, running)
		}
	}
	return nil
}

func checkHashes(c Cluster) error {
	var first *clientv3.HashKVResponse
	return c.each("root", func(ctx context.Context, client *clientv3.Client) error {
		// A linearizable read makes the member catch up, so equal data has equal revisions.
		if _, err := client.Get(ctx, prefix); err != nil {
			return err
		}
		var revision int64
		if first != nil {
			revision = first.Header.Revision
		}
		hash, err := client.HashKV(ctx, client.Endpoints()[0], revision)
		switch {
		case errors.Is(err, rpctypes.ErrFutureRev):
			return fmt.Errorf("%w: revision %d is missing", errHashes, revision)
		case err != nil:
			return err
		case first == nil:
			first = hash
		case hash.CompactRevision != first.CompactRevision:
			return fmt.Errorf("compacted at %d, not %d", hash.CompactRevision, first.CompactRevision)
		case hash.Hash != first.Hash:
			return fmt.Errorf("%w: %d and %d at revision %d", errHashes, hash.Hash, first.Hash, revision)
		}
		return nil
	})
}

// checkAuth checks that reads are denied without a login, and to app outside its prefix.
func checkAuth(c Cluster) error {
	checkDenied := func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Get(ctx, "forbidden")
		switch {
		case err == nil:
			return errAuthOff
		case errors.Is(err, rpctypes.ErrPermissionDenied), errors.Is(err, rpctypes.ErrUserEmpty):
			return nil
		}
		return err
	}
	return errors.Join(c.each("", checkDenied), c.each("app", checkDenied))
}

// addMember adds an empty member that shares another's machine, program and certificates.
func (s *Site) addMember(sibling *Service) (*Service, error) {
	added := sibling.Machine.Service("added")
	added.program = sibling.program
	added.configure("added", addedPort)
	url := added.Get("ETCD_LISTEN_PEER_URLS")
	var list *clientv3.MemberListResponse
	err := retry(func() error {
		return sibling.call("root", func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.MemberAdd(ctx, []string{url})
			if err == nil || errors.Is(err, rpctypes.ErrPeerURLExist) {
				list, err = client.MemberList(ctx)
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	peers := []string{"added=" + url}
	for _, m := range list.Members {
		if m.PeerURLs[0] != url {
			peers = append(peers, m.Name+"="+m.PeerURLs[0])
		}
	}
	// etcd refuses to join through a member that has not applied the change yet.
	if err := retry(func() error { return s.checkWrites(s.inUse()) }); err != nil {
		return nil, err
	}
	added.Set("ETCD_INITIAL_CLUSTER_STATE=existing", "ETCD_INITIAL_CLUSTER="+strings.Join(peers, ","))
	return added, added.start(true)
}
