package main

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// session is a scenario's cluster of one contender at one size, and its clients.
//
// As in a test, a failure ends the goroutine that meets it. That keeps the steps short, and they
// must start their goroutines with each.
type session struct {
	contender
	shape
	opts     options
	programs map[string]string
	dir      string
	cluster  *cluster
	// helpers are other processes whose CPU time counts, such as a proxy or a new member.
	helpers cluster
	// ctx is canceled with the first failure.
	ctx    context.Context
	cancel context.CancelCauseFunc
	conn   *roundRobin
	kv     pb.KVClient

	// repetition counts the runs of the current step.
	repetition int
	digest     atomic.Uint64
	// exitedCPU is that of stopped servers and helpers, and toolCPU that of finished tools.
	exitedCPU, toolCPU time.Duration
	toolRSS            uint64

	// Steps leave these for later ones.
	marked     int64 // a revision
	watchers   *featureWatch
	contenders []*concurrency.Session
}

func (s *session) start(ctx context.Context, sc scenario) (err error) {
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.cluster = &cluster{name: s.name}
	s.helpers.name = s.name
	s.dir, err = os.MkdirTemp(s.opts.dir, s.name)
	if err != nil {
		return err
	}
	if sc.embedded {
		return s.try(s.startEmbedded)
	}
	flags := s.opts.commonFlags()
	for flag := range strings.FieldsSeq(sc.flags) {
		flags = append(flags, strings.ReplaceAll(flag, "$DIR", s.dir))
	}
	members := 1
	if sc.threeMembers {
		members = 3
	}
	c, err := startCluster(ctx, s.name, s.binary, s.dir, members, flags, conditions{tls: sc.tls})
	if err != nil {
		return err
	}
	s.cluster = c
	return s.try(func() { s.connect(slices.Concat(c.addrs[c.leader:], c.addrs[:c.leader])...) })
}

func (s *session) close() {
	s.cancel(nil)
	s.helpers.stop()
	s.cluster.stop()
	_ = os.RemoveAll(s.dir) // leftovers are removed with the run's directory
}

// connect sends the later calls to addrs.
func (s *session) connect(addrs ...string) {
	s.conn = &roundRobin{}
	for _, addr := range addrs {
		conn := s.must(connect(addr))
		context.AfterFunc(s.ctx, func() { conn.Close() })
		s.conn.conns = append(s.conn.conns, conn)
	}
	s.kv = pb.NewKVClient(s.conn)
}

// roundRobin spreads calls over connections, and accepts responses of any size.
type roundRobin struct {
	conns []*grpc.ClientConn
	calls atomic.Uint64
	token metadata.MD // after a login
}

func (r *roundRobin) pick() *grpc.ClientConn { return r.conns[r.calls.Add(1)%uint64(len(r.conns))] }

func (r *roundRobin) Invoke(
	ctx context.Context, method string, request, response any, _ ...grpc.CallOption,
) error {
	ctx = metadata.NewOutgoingContext(ctx, r.token)
	return r.pick().Invoke(ctx, method, request, response, grpc.MaxCallRecvMsgSize(math.MaxInt32))
}

func (r *roundRobin) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx = metadata.NewOutgoingContext(ctx, r.token)
	return r.pick().NewStream(ctx, desc, method, grpc.MaxCallRecvMsgSize(math.MaxInt32))
}

// check fails the session and ends the goroutine if err is not nil.
func (s *session) check(err error) {
	if err != nil {
		s.cancel(fmt.Errorf("%s at size %d: %w", s.name, s.n, err))
		runtime.Goexit()
	}
}

func (s *session) must[T any](value T, err error) T {
	s.check(err)
	return value
}

// try runs f, and returns the session's first failure.
func (s *session) try(f func()) error {
	timer := time.AfterFunc(stepTimeout, func() {
		s.cancel(fmt.Errorf("%s at size %d: not done after %v", s.name, s.n, stepTimeout))
	})
	defer timer.Stop()
	inParallel(1, 1, func(int) { f() })
	return context.Cause(s.ctx)
}

// inParallel calls f for 0 to n-1 on a number of goroutines.
func inParallel(goroutines, n int, f func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				f(i - 1)
			}
		})
	}
	wg.Wait()
}

// each is inParallel for steps. It returns n.
func (s *session) each(callers, n int, f func(i int)) int {
	inParallel(callers, n, f)
	s.check(context.Cause(s.ctx))
	return n
}

func (s *session) together(fs ...func()) { s.each(len(fs), len(fs), func(i int) { fs[i]() }) }

// calls makes a number of calls, or fewer with -short. f gets the index of an existing key, and a
// repetition continues with other keys, so that a cache must hold them all.
func (s *session) calls(callers, count int, f func(i int)) int {
	count = s.opts.scaled(count)
	return s.each(callers, count, func(i int) { f((s.repetition*count + i) % s.n) })
}

var digestSeed = maphash.MakeSeed()

// record adds a result to the digest that the servers must agree on. The order of its parts
// matters, but not that of the results, as callers run concurrently.
func (s *session) record(number int64, parts ...[]byte) {
	if s.repetition > 0 {
		return
	}
	sum := maphash.Comparable(digestSeed, number)
	for _, part := range parts {
		sum = maphash.Comparable(digestSeed, [2]uint64{sum, maphash.Bytes(digestSeed, part)})
	}
	s.digest.Add(sum)
}

// repeat runs a step until length has passed, and at least once. It adds to the sample's units.
func (s *session) repeat(st step, length time.Duration, sample *featureSample) error {
	return s.try(func() {
		for begin := time.Now(); ; {
			sample.units += st.run(s)
			sample.digest += s.digest.Swap(0)
			s.repetition++
			if time.Since(begin) >= length {
				break
			}
		}
		if st.once && len(s.cluster.addrs) > 1 { // all members must have applied the writes
			s.must(settledRevision(s.ctx, s.cluster.addrs))
		}
		sleep(s.ctx, length/10) // a garbage collection may still be running
	})
}

func (s *session) pids() []int { return append(s.cluster.pids(), s.helpers.pids()...) }

// readCPU returns the CPU time that counts for a step.
func (s *session) readCPU(st step) cpuReading {
	r := cpuReading{time.Now(), s.toolCPU}
	if st.toolOnly {
		return r
	}
	servers, serversErr := s.cluster.exactCPU()
	helpers, helpersErr := s.helpers.exactCPU()
	if err := errors.Join(serversErr, helpersErr); err != nil {
		s.cancel(fmt.Errorf("%s has exited: %w\n%s", s.name, err, tail(s.cluster.logs[0])))
	}
	r.cpu += s.exitedCPU + servers + helpers
	return r
}

func (s *session) resetPeak() {
	s.toolRSS = 0
	for _, pid := range s.pids() {
		_ = resetPeak(pid) // then the peak includes earlier steps
	}
}

// peakRSS returns the sum of the peaks since resetPeak, for the processes that count for a step.
func (s *session) peakRSS(st step) uint64 {
	sum := s.toolRSS
	if st.toolOnly {
		return sum
	}
	for _, pid := range s.pids() {
		peak, _ := peakMemory(pid) // readCPU reports an exited process
		sum += peak
	}
	return sum
}
