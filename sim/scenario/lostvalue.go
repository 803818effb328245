package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/store"
)

// A sole member has no peer from which to repair a damaged value. Only that value is lost: requests
// that need it fail with an error that names the key, all others succeed, and a put of the key
// replaces it.

// LosesValue corrupts one value of a sole member, and checks that outcome.
func LosesValue(r *Run) {
	rng := r.World.Stream("lost value")
	if !r.begin(len(r.Present()) == 1 && hasValueFiles(r.Present()[0])) {
		return
	}
	s := r.Present()[0]
	clearAlarms(r, s)
	r.sleep(cluster.CacheCycle) // a copy in the value cache would still be served
	lost := corruptValue(s, rng)
	if r.skipIf(lost == nil, skips.NotReached) {
		return
	}
	r.destroyed = true
	defer awaitResumedWatches(r)
	r.Counts.LostValues++
	c := r.Clients.Add()
	c.At = s
	group, _, _ := strings.Cut(string(lost.Key), "/")
	neighbor := append(lost.Key[:len(lost.Key):len(lost.Key)], " beside"...)
	read := func(key []byte) proto.Message { return &pb.RangeRequest{Key: key} }
	write := func(key []byte) proto.Message {
		c.Audits++
		return &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "after the loss %d.%d", c.ID, c.Audits)}
	}
	for _, step := range []struct {
		request proto.Message
		fails   bool
	}{
		{read(lost.Key), true},
		{&pb.RangeRequest{Key: lost.Key, KeysOnly: true}, false},
		{&pb.PutRequest{Key: lost.Key, IgnoreValue: true}, true},
		{write(neighbor), false},
		{read(neighbor), false},
		{&pb.RangeRequest{Key: []byte(group + "/"), RangeEnd: []byte(group + "0")}, true},
		{write(lost.Key), false},
		{read(lost.Key), false},
		{&pb.RangeRequest{Key: []byte(group + "/"), RangeEnd: []byte(group + "0")}, false},
	} {
		err := requestWithRetry(r, c, step.request)
		if r.Failure != nil {
			return
		}
		if step.fails && err == nil && overwritten(s, lost) {
			break // by a late request of the workload
		}
		var valueErr *store.ValueError
		if namesKey := errors.As(err, &valueErr) && string(valueErr.Key) == string(lost.Key) && strings.Contains(err.Error(), fmt.Sprintf("%q", lost.Key)); namesKey != step.fails {
			r.Fail(&cluster.Failure{Invariant: "a lost value costs nothing but itself",
				Subject: observed.Subject{Ops: []int{len(r.Clients.History) - 1}, Clients: []int{c.ID}},
				Message: fmt.Sprintf("the value of %q at revision %d is damaged on the only member's disk. The request must fail: %v. Its error: %v", lost.Key, lost.ModRevision, step.fails, err)})
			return
		}
	}
}

// awaitResumedWatches gives time to the watches that a lost value has ended, and that their clients
// have just resumed. The run's last check requires them to have caught up.
func awaitResumedWatches(r *Run) {
	isNew := func(w *watches.Record) bool {
		return w.Live && r.World.Now() < time.Duration(w.SentAt)+time.Second
	}
	r.await("resumed watches", func() bool {
		return converged(r) && !slices.ContainsFunc(r.Clients.Watches, isNew)
	})
}

// overwritten reports whether a key no longer has a damaged value.
func overwritten(s *cluster.Replica, lost *mvccpb.KeyValue) bool {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	current, err := v.Range(&pb.RangeRequest{Key: lost.Key, KeysOnly: true})
	return err == nil && (current.Count != 1 || current.KeyValue(0).GetModRevision() != lost.ModRevision)
}

// clearAlarms lets the operator clear an alarm although the workload has ended.
func clearAlarms(r *Run, s *cluster.Replica) {
	cleared := func() bool {
		v := s.Process.Member.AcquireView()
		defer v.Release()
		return len(v.Alarms()) == 0
	}
	if !cleared() {
		r.Actors.HasQuotaOperator = true
		r.Advance(r.World.Now()+client.ServeWithin, cleared)
		r.Actors.HasQuotaOperator = false
	}
}

// corruptValue corrupts the current value of a random key, and returns it. It returns nil if the
// value files have no suitable one.
func corruptValue(s *cluster.Replica, rng *prng.Source) *mvccpb.KeyValue {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	disk := s.Host.Disk("snap")
	pieces := check.Extents(s, v)
	rng.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	for _, p := range pieces {
		kv := check.PlainValue(s, p)
		if kv == nil || kv.Lease != 0 || strings.IndexByte(string(kv.Key), '/') != 1 || client.IsQueueKey(kv.Key) {
			continue
		}
		current, err := v.Range(&pb.RangeRequest{Key: kv.Key, KeysOnly: true})
		if err != nil || current.Count != 1 || current.KeyValue(0).GetModRevision() != kv.ModRevision {
			continue
		}
		s.Cluster.Story.Highlight("the only copy of %q is corrupted on %s's disk", kv.Key, s.Name)
		s.ValuesDamaged = true
		disk.FlipBits(values.Name(p.File), p.Offset+rng.Between(0, int64(p.Bytes)-1),
			1<<rng.Intn(8))
		return kv
	}
	return nil
}

// reachesQuota reports whether a request is a put that raises the NOSPACE alarm, by etcd's rule.
func reachesQuota(s *cluster.Replica, m proto.Message) bool {
	put, ok := m.(*pb.PutRequest)
	quota := s.Cluster.Setup.Limits.QuotaBytes
	if !ok || quota <= 0 || s.Process == nil || s.Process.Member == nil {
		return false
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	const keyOverhead = 256
	size, _ := v.Sizes()
	return size+keyOverhead+int64(len(put.Key)+len(put.Value)) >= quota
}

// requestWithRetry retries a request until it succeeds, or fails with a ValueError.
func requestWithRetry(r *Run, c *client.Client, m proto.Message) error {
	for until := r.World.Now() + client.ServeWithin; r.World.Now() < until; {
		overQuota := reachesQuota(c.At, m)
		o := r.request(c, m)
		if r.Failure != nil || o.Response != nil || errors.As(o.Err, new(*store.ValueError)) {
			return o.Err
		}
		if overQuota && errors.Is(o.Err, rpctypes.ErrGRPCNoSpace) {
			clearAlarms(r, c.At) // the workload may have ended just below the quota
		}
		r.sleep(100 * time.Millisecond)
	}
	r.Failf("liveness", "a client of the only member waits for more than %v", client.ServeWithin)
	return nil
}
