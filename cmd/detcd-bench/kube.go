package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// kubeLoad writes and lists realistic Kubernetes objects as API servers do (kubeobjects.go,
// kubeclient.go).
type kubeLoad struct {
	nodes  int           // each with podsPerNode pods
	settle time.Duration // idle time before memory is read
}

const (
	podsPerNode = 30
	// kubePageSize is the limit of an API server's list request.
	kubePageSize = 10_000
	// kubeCompactionInterval is how long API servers keep the revision history.
	kubeCompactionInterval = 5 * time.Minute
)

func (kubeLoad) kind() string                            { return "kube" }
func (kubeLoad) standalone()                             {}
func (kubeLoad) duration() time.Duration                 { return 2 * time.Second }
func (kubeLoad) rounds() int                             { return 1 }
func (kubeLoad) prepare(context.Context, *cluster) error { return nil }
func (l kubeLoad) label() string {
	return fmt.Sprintf("%d nodes, %d pods", l.nodes, l.nodes*podsPerNode)
}

func (l kubeLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	store := &kubeStore{}
	if err := l.populate(ctx, c, store); err != nil {
		return nil, err
	}
	sleep(ctx, l.settle)
	rss, err := settledMemory(ctx, c)
	if err != nil {
		return nil, err
	}
	anonymous, err := anonymousMemory(c.pids()[0])
	if err != nil {
		return nil, err
	}
	restartTime, err := c.timeRestart(ctx)
	if err != nil {
		return nil, err
	}
	listTime, heartbeatLatency, err := l.list(ctx, c, store, started)
	if err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	return []figure{
		bytesFigure("RSS", rss, ""),
		bytesFigure("anonymous memory", anonymous, "memory"),
		timeFigure("restart time", restartTime, "start"),
		timeFigure("list time", listTime, "list"),
		timeFigure("heartbeat p99 while listing", heartbeatLatency.quantile(0.99), ""),
	}, nil
}

// populate creates all objects, writes one compaction interval's worth of heartbeats without
// pacing, and compacts as an API server does.
func (l kubeLoad) populate(ctx context.Context, c *cluster, store *kubeStore) error {
	client, err := dialKube(ctx, c, store)
	if err != nil {
		return err
	}
	defer client.close()
	for kind, n := range [...]int{kubeLease: l.nodes, kubeNode: l.nodes, kubePod: l.nodes * podsPerNode} {
		if err := client.create(ctx, kubeKind(kind), 0, n); err != nil {
			return fmt.Errorf("load: %w", err)
		}
	}
	if _, err := client.sendHeartbeats(ctx, l.nodes, kubeCompactionInterval, false, &histogram{}); err != nil {
		return fmt.Errorf("heartbeats: %w", err)
	}
	return c.compact(ctx, 0)
}

// compact compacts the revision history, except for the latest keep revisions.
func (c *cluster) compact(ctx context.Context, keep int64) error {
	conn, err := connect(c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	kv := pb.NewKVClient(conn)
	resp, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("compact_rev_key")})
	if err == nil {
		// Physical, so that the compaction does not run during another contender's round.
		_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: resp.Header.Revision - keep, Physical: true})
	}
	if err != nil {
		return fmt.Errorf("compact: %w", err)
	}
	return nil
}

// list lists all objects as a starting API server does, while heartbeats continue.
func (l kubeLoad) list(ctx context.Context, c *cluster, store *kubeStore, started func()) (time.Duration, *histogram, error) {
	pages, err := store.listRequests()
	if err != nil {
		return 0, nil, err
	}
	client, err := dialKube(ctx, c, store)
	if err != nil {
		return 0, nil, err
	}
	defer client.close()
	var latency histogram
	heartbeatErr := make(chan error, 1)
	heartbeatCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		var err error
		for heartbeatCtx.Err() == nil && err == nil {
			_, err = client.sendHeartbeats(ctx, l.nodes, time.Second, true, &latency)
		}
		heartbeatErr <- err
	}()
	sleep(ctx, time.Second)
	started()
	begin := time.Now()
	err = listAll(ctx, c.addrs[0], pages)
	listTime := time.Since(begin)
	cancel()
	return listTime, &latency, errors.Join(err, <-heartbeatErr)
}

// listRequests returns the encoded requests of a paginated list of all objects. An API server takes
// each page's start key from the previous response; here it is precomputed.
func (s *kubeStore) listRequests() (requests [][]byte, err error) {
	for kind := range kubeKinds {
		var keys [][]byte
		for i, revision := range s.revision[kind] {
			if revision > 0 {
				keys = append(keys, kind.key(i))
			}
		}
		slices.SortFunc(keys, bytes.Compare)
		end := []byte(kind.prefix())
		end[len(end)-1]++
		for page := range slices.Chunk(keys, kubePageSize) {
			request, err := proto.Marshal(&pb.RangeRequest{Key: page[0], RangeEnd: end, Limit: kubePageSize})
			if err != nil {
				return nil, err
			}
			requests = append(requests, request)
		}
	}
	return requests, nil
}

// listAll reads all objects, a page at a time.
func listAll(ctx context.Context, addr string, pages [][]byte) error {
	conn, err := dialGRPC(ctx, addr, 1)
	if err != nil {
		return err
	}
	defer conn.close()
	for _, request := range pages {
		if n, err := conn.call(ctx, 0, methodRange, request); err != nil {
			return err
		} else if n < kubePageSize/100 {
			return fmt.Errorf("list page has only %d bytes", n)
		}
	}
	return nil
}
