package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	logFullBackup = "uploaded a full backup"
	// logBackupFailed is logged only for the first of consecutive failures.
	logBackupFailed = "backups fail and will be retried"
)

// joinCost measures what a snapshot transfer costs both sides.
func (r *sizeRun) joinCost(ctx context.Context) error { return r.joinWith(ctx, r.data.bytes()) }

// joinHistory is joinCost for small, slow updates, which detcd stores as deltas.
func (r *sizeRun) joinHistory(ctx context.Context) error {
	plan := writePlan{puts: r.opts.updates, batch: 1, workers: 4, rate: 150}
	res := r.data.write(ctx, r.conn, plan)
	r.check(res.err)
	return r.joinWith(ctx, r.data.bytes()+res.bytes)
}

func (r *sizeRun) joinWith(ctx context.Context, logical float64) error {
	r.releaseLog(ctx)
	before := r.cpu(0)
	r.step("catch-up", func() error { return r.join(ctx) })
	if r.err != nil {
		return r.err
	}
	r.awaitIdle(ctx)
	leader := (r.cpu(0) - before) * 1e9 / logical
	learner := r.cpu(1) * 1e9 / logical
	r.addCount("transfers begun", r.transfers())
	r.add("CPU per GB, leader", "%.2f s", leader)
	r.add("CPU per GB, new member", "%.2f s", learner)
	r.add("CPU per GB, both", "%.2f s", leader+learner)
	sleep(ctx, r.settle)
	r.addMB("logical size", logical)
	r.addMB("stored at the leader", r.stored(0))
	r.add("sent / stored at the leader", "%.2f", r.sentBytes()/r.stored(0))
	r.add("stored at the new member / at the leader", "%.2f", r.stored(1)/r.stored(0))
	return nil
}

// pauseReceiver shows whether a transfer survives a stalled receiver.
func (r *sizeRun) pauseReceiver(ctx context.Context) error {
	const pauseAfterBytes = 20e6
	if r.data.bytes() < 2*pauseAfterBytes {
		return errors.New("the store is too small for a pause: raise -size-join-gb")
	}
	r.releaseLog(ctx)
	if err := r.addLearner(ctx); err != nil {
		return err
	}
	for r.fileBytes(1, "*") < pauseAfterBytes && len(r.c.exited[1]) == 0 && ctx.Err() == nil {
		sleep(ctx, 5*time.Millisecond)
	}
	resume, err := r.c.freeze(1)
	if err != nil {
		return err
	}
	defer resume()
	received := r.fileBytes(1, "*")
	if received > 0.9*r.stored(0) {
		return errors.New("the transfer finished before the pause: raise -size-join-gb")
	}
	r.addMB("received before the pause", received)
	sleep(ctx, r.opts.pause)
	resume()
	r.step("catch-up after the pause", func() error { return r.awaitCatchUp(ctx) })
	r.addCount("transfers begun", r.transfers())
	return nil
}

// nearQuota copies the store under writes and compactions, with the quota 75 % full. A large
// copy outlasts many compactions. To scale that down, the link is so slow that twice the quota's
// headroom is written meanwhile. A backup to a directory cannot be slowed.
func (r *sizeRun) nearQuota(ctx context.Context) error {
	plan := r.data.steadyPlan(r.opts.quotaRate, time.Second)
	copyRate := 1.5e6 * r.opts.quotaRate
	stop := r.data.startWrites(ctx, r.conn, plan)
	var steadySize int64
	for range 40 {
		sleep(ctx, 100*time.Millisecond)
		steadySize = max(steadySize, r.status(ctx, 0).GetDbSize())
	}
	stop()
	r.touch(ctx, 0)
	r.check(r.c.compact(ctx, 0))
	r.c.stop()

	headroom := steadySize / 3
	flags := []string{fmt.Sprint("--quota-backend-bytes=", steadySize+headroom)}
	var copyStore func(context.Context) error
	switch r.name {
	case "quota-join":
		r.linkRate = copyRate
		flags = append(flags, r.slowLink(ctx, r.flagOf(0, "--listen-peer-urls"))...)
		copyStore = func(ctx context.Context) error { return r.join(ctx) }
	case "quota-save":
		copyStore = func(ctx context.Context) error { return r.saveSlowly(ctx, copyRate) }
	default:
		flags = append(flags, r.backupFlags()...)
		copyStore = func(ctx context.Context) error { return r.awaitLog(ctx, logFullBackup, 0) }
	}
	if err := r.restartFirst(ctx, flags...); err != nil {
		return err
	}
	if r.linkRate > 0 {
		r.releaseLog(ctx)
	}
	stop = r.data.startWrites(ctx, r.conn, plan)
	limit := time.Minute + transferTime(10*r.data.bytes(), copyRate)
	copyCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	finished := 1
	r.step("duration", func() error {
		if err := copyStore(copyCtx); err != nil { // a result, and not a failure of the benchmark
			finished = 0
			fmt.Printf("%s, %s did not finish: %v\n", r.name, r.c.name, err)
		}
		return ctx.Err()
	})
	res := stop()
	r.addCount("finished", finished)
	r.addMB("quota", float64(steadySize+headroom))
	r.add("written meanwhile / headroom", "%.2f", res.bytes/float64(headroom))
	r.addWrites(res)
	if r.linkRate > 0 {
		r.addCount("transfers begun", r.transfers())
	}
	return nil
}

func (r *sizeRun) saveSlowly(ctx context.Context, rate float64) error {
	conn, err := connect(r.c.addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	pace := pacer{rate: rate}
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var resp *pb.SnapshotResponse
		resp, err = stream.Recv()
		pace.wait(len(resp.GetBlob()))
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (r *sizeRun) addWrites(res writeResult) {
	r.addCount("compactions", res.compactions)
	r.addCount("acknowledged writes", res.succeeded)
	r.addCount("failed writes", res.failed)
	if r.c.bucket != "" {
		r.addCount("aborted backups, at least", r.logged(logBackupFailed))
	}
	if res.err != nil {
		fmt.Printf("%s, %s: first failed write: %v\n", r.name, r.c.name, res.err)
	}
}

// manyKeys measures operations whose cost should not depend on the number of keys. It reports
// medians, as a periodic task may fall into one sample.
func (r *sizeRun) manyKeys(ctx context.Context) error {
	r.check(r.c.compact(ctx, 0))
	sleep(ctx, r.settle)
	r.awaitIdle(ctx)
	fewPuts := writePlan{puts: 10, batch: 1, workers: 1}
	var cpu, current, recent []float64
	for range 3 {
		r.check(r.data.write(ctx, r.conn, fewPuts).err)
		before := r.cpu(0)
		r.check(r.c.compact(ctx, 0))
		r.awaitIdle(ctx)
		cpu = append(cpu, r.cpu(0)-before)
	}
	r.add("CPU to compact 10 revisions", "%.2f s", median(cpu))

	page := func(revision int64) float64 {
		begin := time.Now()
		_, err := pb.NewKVClient(r.conn).Range(ctx, &pb.RangeRequest{
			Key: []byte(dataPrefix), RangeEnd: []byte(dataEnd), Limit: 500, Revision: revision})
		r.check(err)
		return time.Since(begin).Seconds() * 1e3
	}
	for range 9 {
		revision := r.touch(ctx, 0)
		r.check(r.data.write(ctx, r.conn, fewPuts).err)
		recent = append(recent, page(revision))
		current = append(current, page(0))
	}
	r.add("current page of 500", "%.2f ms", median(current))
	r.add("page 10 revisions ago", "%.2f ms", median(recent))
	r.add("recent / current", "%.2f", median(recent)/median(current))
	return nil
}

// deleteAll deletes all keys in one request, while a client of each member renews a lease.
func (r *sizeRun) deleteAll(ctx context.Context) error {
	const logUnhealthy = `"msg":"this member is unhealthy"` // not the reason of a leader transfer
	sleep(ctx, r.settle)
	r.awaitIdle(ctx)
	var lost atomic.Int64
	for _, addr := range r.c.addrs {
		conn, err := connect(addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		grant := &pb.LeaseGrantRequest{TTL: grayLeaseTTL}
		lease, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, grant)
		if err != nil {
			return err
		}
		go func() {
			plainClient{conn}.keepAlive(ctx, lease.ID, func() {})
			lost.Add(1)
		}()
	}
	term := r.status(ctx, 0).GetRaftTerm()
	verdicts := r.logged(logUnhealthy)
	r.step("delete, until all members applied it", func() error {
		request := &pb.DeleteRangeRequest{Key: []byte(dataPrefix), RangeEnd: []byte(dataEnd)}
		r.check(r.call(ctx, 0, func(conn *grpc.ClientConn) error {
			_, err := pb.NewKVClient(conn).DeleteRange(ctx, request)
			if err != nil && r.countKeys(ctx, 0) == 0 {
				return nil // it timed out, but was applied
			}
			return err
		}))
		for i := range r.c.addrs {
			r.checkKeys(ctx, i, 0)
		}
		return nil
	})
	sleep(ctx, grayLeaseTTL*time.Second)
	if !r.isEtcd() {
		r.addCount("unhealthy verdicts", r.logged(logUnhealthy)-verdicts)
	}
	r.addCount("new terms", int(r.status(ctx, 0).GetRaftTerm()-term))
	r.addCount("lost leases, of 3", int(lost.Load()))
	return nil
}

// diskWrites measures write amplification, as the bytes of page cache that the member dirties.
func (r *sizeRun) diskWrites(ctx context.Context, plan writePlan) error {
	written := func() float64 {
		sleep(ctx, r.settle)
		r.awaitIdle(ctx)
		n, err := strconv.ParseFloat(procField(fmt.Sprint(r.c.pids()[0], "/io"), "write_bytes"), 64)
		r.check(err)
		return n
	}
	before := written()
	res := r.data.write(ctx, r.conn, plan)
	r.addMB("client bytes", res.bytes)
	r.addWrites(res)
	r.add("disk bytes per client byte", "%.2f", (written()-before)/res.bytes)
	return ctx.Err()
}
