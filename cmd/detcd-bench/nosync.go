package main

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// noSyncLoad imitates envtest: an API server creates objects sequentially on one member with
// --unsafe-no-fsync. Each round uses a new server, as each test suite does. One server's deferred
// work thus does not run in the other's round.
type noSyncLoad struct {
	writes, numRounds int
	values            valueSpec
}

const noSyncWrites, noSyncValueBytes = 5000, 1500

func (noSyncLoad) kind() string                            { return "nosync" }
func (noSyncLoad) standalone()                             {}
func (noSyncLoad) serverFlags() []string                   { return []string{"--unsafe-no-fsync"} }
func (noSyncLoad) duration() time.Duration                 { return time.Second }
func (l noSyncLoad) rounds() int                           { return l.numRounds }
func (noSyncLoad) prepare(context.Context, *cluster) error { return nil }
func (l noSyncLoad) label() string {
	return fmt.Sprintf("%d transactions of %d bytes, no fsync%s",
		l.writes, l.values.bytes, l.values.suffix())
}

func (l noSyncLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	conn, err := connect(c.addrs[0])
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	kv := pb.NewKVClient(conn)
	// Connect and wait for the server before the measurement starts.
	if _, err := kv.Range(ctx, &pb.RangeRequest{Key: keyAt(0)}); err != nil {
		return nil, err
	}
	creates := make([]*pb.TxnRequest, l.writes)
	for i := range creates {
		key := fmt.Appendf(nil, "/registry/configmaps/default/test-%d", i)
		creates[i] = &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{}}},
			Success: []*pb.RequestOp{putOp(key, l.values.next())},
		}
	}
	before, _, err := c.usage()
	if err != nil {
		return nil, err
	}
	started()
	begin := time.Now()
	for _, create := range creates {
		resp, err := kv.Txn(ctx, create)
		if err != nil {
			return nil, err
		}
		if !resp.Succeeded {
			return nil, fmt.Errorf("key %s already exists", create.Compare[0].Key)
		}
	}
	elapsed := time.Since(begin)
	after, _, err := c.usage()
	return []figure{
		timeFigure("time/write", elapsed/time.Duration(l.writes), "time"),
		cpuFigure("server CPU/write", after-before, uint64(l.writes), "CPU"),
	}, err
}
