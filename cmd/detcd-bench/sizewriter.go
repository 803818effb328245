package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	dataPrefix, dataEnd     = "/data/", "/data0"
	ledgerPrefix, ledgerEnd = "/ledger/", "/ledger0"
	// poolSize makes a pool of Kubernetes objects larger than any compression window.
	poolSize = 1021
)

// dataset is the content of a store. Values come from a pool, as generating each one would cost
// more CPU time than storing it.
type dataset struct {
	keys           int
	pool           [][]byte
	putBytes       int // mean size of a key and its value
	incompressible bool
	storedShare    float64 // estimated size in detcd's value files, or 0 if it is the logical size
}

func newDataset(n int, value func(i int) []byte) (d dataset) {
	for i := range n {
		d.pool = append(d.pool, value(i))
		d.putBytes += len(dataKey(i)) + len(d.pool[i])
	}
	d.putBytes /= n
	return d
}

func kubeData(kind kubeKind) dataset {
	d := newDataset(poolSize, func(i int) []byte { return kind.object(i, 1) })
	d.storedShare = 0.14
	return d
}

func hexData(size int) dataset {
	rng := rand.New(rand.NewPCG(1, 1))
	return newDataset(poolSize, func(int) []byte { return []byte(randomHex(rng, size)) })
}

func randomData(size int) dataset {
	d := newDataset(1, func(int) []byte { return make([]byte, size) })
	d.incompressible = true
	return d
}

// withKeys keeps enough keys for a batch of distinct updates.
func (d dataset) withKeys(n int) dataset {
	d.keys = max(n, 100)
	return d
}

func (d dataset) withGB(gb float64) dataset {
	return d.withKeys(int(gb * 1e9 / float64(d.putBytes)))
}

func (d dataset) bytes() float64 { return float64(d.keys) * float64(d.putBytes) }

// dataKey scatters the keys, so that key order differs from write order, as in an aged store.
func dataKey(i int) []byte {
	return fmt.Appendf(nil, dataPrefix+"team/ob-%08x-%012d", uint32(i)*2654435761, i)
}

// value returns a new version of key i in buf. Pooled values change as if by a timestamp.
func (d dataset) value(buf []byte, i int) []byte {
	buf = append(buf[:0], d.pool[i%len(d.pool)]...)
	if d.incompressible {
		fillValue(buf)
	} else {
		fillValue(buf[len(buf)/2:][:8])
	}
	return buf
}

// writePlan describes a load of transactions.
type writePlan struct {
	puts, batch, workers int
	rate                 float64 // puts per second, or 0 for no limit
	// compactEvery is a number of puts. As in Kubernetes, a compaction keeps the last interval.
	compactEvery int
	// create writes each key once, with retries. Otherwise keys are random, and nothing is retried.
	create bool
	// ledger adds a unique key to each transaction, as later updates would hide a lost one.
	ledger bool
}

// writeResult counts the transactions of a writePlan.
type writeResult struct {
	succeeded, failed, compactions int
	bytes                          float64
	acknowledged                   []string // ledger keys
	err                            error    // of the first failed transaction
}

func (d dataset) fill(ctx context.Context, conn *grpc.ClientConn, mbPerSecond float64) error {
	plan := writePlan{puts: d.keys, batch: min(500, 400_000/d.putBytes), workers: 2, create: true}
	plan.rate = mbPerSecond * 1e6 / float64(d.putBytes)
	return cmp.Or(d.write(ctx, conn, plan).err, ctx.Err())
}

// steadyPlan returns an endless plan of updates.
func (d dataset) steadyPlan(mbPerSecond float64, compactEvery time.Duration) writePlan {
	rate := mbPerSecond * 1e6 / float64(d.putBytes)
	return writePlan{puts: math.MaxInt, batch: 5, workers: 8, rate: rate,
		compactEvery: max(1, int(rate*compactEvery.Seconds()))}
}

// startWrites runs a plan in the background. stop may be called repeatedly.
func (d dataset) startWrites(
	ctx context.Context, conn *grpc.ClientConn, p writePlan,
) (stop func() writeResult) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan writeResult)
	go func() { done <- d.write(ctx, conn, p) }()
	return sync.OnceValue(func() writeResult {
		cancel()
		return <-done
	})
}

// write runs a plan until it or ctx is done.
func (d dataset) write(ctx context.Context, conn *grpc.ClientConn, p writePlan) (res writeResult) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	kv := pb.NewKVClient(conn)
	begin := time.Now()
	var next, mark atomic.Int64
	var mu sync.Mutex // guards res
	send := func(first int, bufs [][]byte) {
		txn, bytes := d.txn(p, first, bufs)
		ledgerKey := fmt.Sprint(ledgerPrefix, first)
		if p.ledger {
			txn.Success = append(txn.Success, putOp([]byte(ledgerKey), nil))
		}
		_, err := kv.Txn(ctx, txn)
		for try := 0; err != nil && p.create && try < 20; try++ {
			sleep(ctx, time.Second)
			_, err = kv.Txn(ctx, txn)
		}
		due := p.compactEvery > 0 && first%p.compactEvery < p.batch
		compacted := due && compactToMark(ctx, kv, &mark)
		mu.Lock()
		defer mu.Unlock()
		if compacted {
			res.compactions++
		}
		if err == nil {
			res.succeeded++
			res.bytes += float64(bytes)
			if p.ledger {
				res.acknowledged = append(res.acknowledged, ledgerKey)
			}
		} else if ctx.Err() == nil {
			res.failed++
			res.err = cmp.Or(res.err, err)
			if p.create {
				cancel()
			}
		}
	}
	var wg sync.WaitGroup
	for range p.workers {
		wg.Go(func() {
			bufs := make([][]byte, p.batch)
			for ctx.Err() == nil {
				first := int(next.Add(int64(p.batch))) - p.batch
				if first >= p.puts {
					return
				}
				if p.rate > 0 {
					sleep(ctx, transferTime(float64(first), p.rate)-time.Since(begin))
				}
				send(first, bufs)
			}
		})
	}
	wg.Wait()
	return res
}

// txn returns the batch that begins with put number first, and the size of its keys and values.
func (d dataset) txn(p writePlan, first int, bufs [][]byte) (_ *pb.TxnRequest, bytes int) {
	txn := &pb.TxnRequest{}
	var used []int
	for i := range min(p.batch, p.puts-first) {
		k := first + i
		if !p.create {
			k = rand.IntN(d.keys)
			for slices.Contains(used, k) { // a transaction may put a key only once
				k = rand.IntN(d.keys)
			}
			used = append(used, k)
		}
		key := dataKey(k)
		bufs[i] = d.value(bufs[i], k)
		bytes += len(key) + len(bufs[i])
		txn.Success = append(txn.Success, putOp(key, bufs[i]))
	}
	return txn, bytes
}

// compactToMark compacts to the revision of its previous call, and reports whether it did.
func compactToMark(ctx context.Context, kv pb.KVClient, mark *atomic.Int64) bool {
	resp, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(dataPrefix)})
	if err != nil {
		return false
	}
	previous := mark.Swap(resp.Header.Revision)
	if previous > 0 {
		_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: previous})
	}
	return previous > 0 && err == nil
}

func transferTime(amount, perSecond float64) time.Duration {
	return time.Duration(amount / perSecond * float64(time.Second))
}
