package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// usageLoad asks what `detcdctl du` asks, again and again, while another client puts. Each round
// also has the puts alone, to compare. etcd has no such call: run it with -etcd=none.
type usageLoad struct {
	store   footprintLoad
	measure time.Duration
	// scattered has the keys written out of order, so that neighbours lie far apart in memory.
	scattered bool
	// first is how long the very first du of each contender took.
	first map[*cluster]time.Duration
}

const methodUsage = "/detcd.v1.Inspect/Usage"

func (usageLoad) kind() string             { return "du" }
func (usageLoad) offered(members int) bool { return members == 1 }
func (usageLoad) rounds() int              { return 5 }
func (l usageLoad) lasts() time.Duration   { return 2 * l.measure }

func (l usageLoad) load() string {
	if l.scattered {
		return l.store.load() + ", scattered"
	}
	return l.store.load() + ", in order"
}

func (l usageLoad) prepare(ctx context.Context, c *cluster) error {
	conn, err := connect(c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	step := 1
	if l.scattered {
		step = 7919 // a prime: each key comes once
	}
	key := func(i int) int { return i * step % l.store.keys }
	if _, err = l.store.write(ctx, pb.NewKVClient(conn), key); err != nil {
		return err
	}
	_, err = settledMemory(ctx, c)
	return err
}

func (l usageLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	writer, err := connect(c.addrs[0])
	if err != nil {
		return nil, err
	}
	defer writer.Close()
	asker, err := dialGRPC(ctx, c.addrs[0], 1)
	if err != nil {
		return nil, err
	}
	defer asker.close()
	kv, value := pb.NewKVClient(writer), make([]byte, l.store.valueBytes)
	put := func(i int) error {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: footprintKey(i * 997 % l.store.keys), Value: value})
		return err
	}
	du := func(int) error {
		_, err := asker.call(ctx, 0, methodUsage, nil)
		return err
	}
	var alone, beside, answers histogram
	started()
	if err := l.repeat(&alone, put); err != nil {
		return nil, fmt.Errorf("puts alone: %w", err)
	}
	begin := time.Now()
	if err := du(0); err != nil { // it has to take in what the puts have changed
		return nil, err
	}
	afterPuts := time.Since(begin)
	if l.first[c] == 0 {
		l.first[c] = afterPuts
	}
	asked := make(chan error, 1)
	go func() { asked <- l.repeat(&answers, du) }()
	if err := errors.Join(l.repeat(&beside, put), <-asked); err != nil {
		return nil, err
	}
	return []figure{
		timeFigure("du", answers.quantile(0.5), "du"),
		timeFigure("the very first", l.first[c], "the very first"),
		timeFigure("du after the puts alone", afterPuts, "du after the puts alone"),
		timeFigure("p99.9 of puts alone", alone.quantile(0.999), "puts alone"),
		timeFigure("beside du", beside.quantile(0.999), "beside du"),
	}, nil
}

// repeat makes one call after the other for the time of a measurement.
func (l usageLoad) repeat(took *histogram, call func(i int) error) error {
	for i, end := 0, time.Now().Add(l.measure); time.Now().Before(end); i++ {
		begin := time.Now()
		if err := call(i); err != nil {
			return err
		}
		took.record(time.Since(begin))
	}
	return nil
}
