package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

const methodTxn = "/etcdserverpb.KV/Txn"

// kubeWriters is the API servers' maximum number of requests in flight. They share kubeConns
// connections.
const kubeWriters, kubeConns = 960, 12

// kubeStore holds each object's last mod revision and version. Each object belongs to one writer,
// so no lock is needed.
type kubeStore struct {
	revision [kubeKinds][]int64
	version  [kubeKinds][]int
}

// grow extends the slices of a kind to at least n objects.
func (s *kubeStore) grow(kind kubeKind, n int) {
	if missing := n - len(s.revision[kind]); missing > 0 {
		s.revision[kind] = append(s.revision[kind], make([]int64, missing)...)
		s.version[kind] = append(s.version[kind], make([]int, missing)...)
	}
}

// kubeClient writes objects as an API server does: in a transaction that compares the mod revision.
type kubeClient struct {
	store *kubeStore
	conns []*rawConn
}

func dialKube(ctx context.Context, c *cluster, store *kubeStore) (*kubeClient, error) {
	k := &kubeClient{store: store}
	for i := range kubeConns {
		conn, err := dialRaw(ctx, c.addrs[i%len(c.addrs)], kubeWriters/kubeConns)
		if err != nil {
			k.close()
			return nil, err
		}
		k.conns = append(k.conns, conn.(*rawConn))
	}
	return k, nil
}

func (k *kubeClient) close() {
	for _, c := range k.conns {
		c.close()
	}
}

// write puts the next version of an object. It fails if another client has modified it.
func (k *kubeClient) write(ctx context.Context, writer int, kind kubeKind, i int) error {
	revision, version := &k.store.revision[kind][i], &k.store.version[kind][i]
	key := kind.key(i)
	request, err := proto.Marshal(&pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: *revision}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: kind.object(i, *version+1)}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	})
	if err != nil {
		return err
	}
	conn, client := k.conns[writer%kubeConns], writer/kubeConns
	if _, err := conn.call(ctx, client, methodTxn, request); err != nil {
		return err
	}
	newRevision, succeeded, err := scanTxn(conn.calls[client].responseHead)
	if err != nil {
		return err
	}
	if !succeeded {
		return fmt.Errorf("%s was modified by another client since revision %d", key, *revision)
	}
	*revision, *version = newRevision, *version+1
	return nil
}

// create writes the first version of the objects in [from, to), without pacing.
func (k *kubeClient) create(ctx context.Context, kind kubeKind, from, to int) error {
	k.store.grow(kind, to)
	return k.forEachWriter(func(writer int) error {
		for i := from + writer; i < to; i += kubeWriters {
			if err := k.write(ctx, writer, kind, i); err != nil {
				return err
			}
		}
		return nil
	})
}

// forEachWriter runs f concurrently for each writer, and returns the first error.
func (k *kubeClient) forEachWriter(f func(writer int) error) error {
	errs := make([]error, kubeWriters)
	var wg sync.WaitGroup
	for w := range kubeWriters {
		wg.Go(func() { errs[w] = f(w) })
	}
	wg.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// The writes per second of a thousand nodes: leases, node statuses, pod statuses and events.
const (
	leasesPerSecond, nodesPerSecond, podsPerSecond, eventsPerSecond = 97, 4, 2, 1

	writesPerSecond = leasesPerSecond + nodesPerSecond + podsPerSecond + eventsPerSecond
)

// kindOfWrite spreads the kinds evenly over the writes of a second.
func kindOfWrite(n int) kubeKind {
	switch n %= writesPerSecond; {
	case n == 52:
		return kubeEvent
	case n == 26 || n == 78:
		return kubePod
	case n%26 == 13:
		return kubeNode
	}
	return kubeLease
}

// sendHeartbeats sends the writes that the nodes make in period, and returns their number. If
// paced, latency counts from a write's scheduled time. Otherwise writes go as fast as the server
// accepts them.
func (k *kubeClient) sendHeartbeats(ctx context.Context, nodes int, period time.Duration, paced bool, latency *histogram) (int, error) {
	total := int(float64(nodes) / 1000 * writesPerSecond * period.Seconds())
	interval := period / time.Duration(max(total, 1))
	events := len(k.store.revision[kubeEvent])
	k.store.grow(kubeEvent, events+total/writesPerSecond+kubeWriters+1)
	var nextEvent atomic.Int64
	nextEvent.Store(int64(events))
	begin := time.Now()
	err := k.forEachWriter(func(writer int) error {
		var counts [kubeKinds]int
		for n := writer; n < total; n += kubeWriters {
			due := begin.Add(interval * time.Duration(n))
			if paced {
				sleep(ctx, time.Until(due))
			} else {
				due = time.Now()
			}
			// Without the offset, one writer's kinds would repeat in a short cycle.
			kind, i := kindOfWrite(n+n/kubeWriters), 0
			if kind == kubeEvent {
				i = int(nextEvent.Add(1)) - 1
			} else {
				objects := len(k.store.revision[kind])
				if kind == kubeLease {
					objects = min(objects, nodes)
				}
				owned := (objects - writer + kubeWriters - 1) / kubeWriters // by this writer
				if owned <= 0 {
					continue
				}
				i = writer + counts[kind]%owned*kubeWriters
				counts[kind]++
			}
			if err := k.write(ctx, writer, kind, i); err != nil {
				return err
			}
			latency.record(time.Since(due))
		}
		return nil
	})
	return total, err
}

// kubeWatch is an API server's watch of one kind.
type kubeWatch struct {
	stream       *rawStream
	lastRevision atomic.Int64 // of the latest event received
}

// watchKube starts a watch per API server and kind, with prev_kv and progress notifications as in
// Kubernetes.
func watchKube(ctx context.Context, c *cluster, servers int) (watches []*kubeWatch, err error) {
	for i := range servers {
		for kind := range kubeKinds {
			w := &kubeWatch{}
			w.stream, err = dialStream(ctx, c.addrs[i%len(c.addrs)], "/etcdserverpb.Watch/Watch", nil, w.handleResponse)
			if err != nil {
				return watches, err
			}
			watches = append(watches, w)
			prefix := []byte(kind.prefix())
			end := slices.Clone(prefix)
			end[len(end)-1]++
			create, err := proto.Marshal(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
				Key: prefix, RangeEnd: end, PrevKv: true, ProgressNotify: true}}})
			if err != nil {
				return watches, err
			}
			w.stream.send(create)
			if err := w.stream.flush(); err != nil {
				return watches, err
			}
		}
	}
	return watches, nil
}

func (w *kubeWatch) handleResponse(message []byte) error {
	resp, err := scanWatch(message)
	if err != nil {
		return err
	}
	if resp.canceled {
		return errors.New("a watch was canceled: " + resp.reason)
	}
	for events := resp.events; len(events) > 0; {
		var revision int64
		if revision, _, events, err = nextEvent(events); err != nil {
			return err
		}
		if last := w.lastRevision.Load(); revision <= last { // each write changes one object
			return fmt.Errorf("got an event of revision %d after revision %d", revision, last)
		}
		w.lastRevision.Store(revision)
	}
	return nil
}
