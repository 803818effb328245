package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// single measures the memory and the restart time of one large member.
func (r *sizeRun) single(ctx context.Context) error {
	sleep(ctx, r.settle)
	r.addFootprint(0, "loaded")
	restart, err := r.c.timeRestart(ctx)
	r.check(err)
	r.add("restart after SIGKILL", "%.2f s", restart.Seconds())
	r.add("CPU of the restart", "%.2f s", r.cpu(0))
	r.checkKeys(ctx, 0, r.data.keys)
	sleep(ctx, r.settle)
	r.addFootprint(0, "restarted")
	r.addMB("logical size", r.data.bytes())
	return nil
}

// addFootprint records a member's memory and disk usage. The peak is that of its current process.
func (r *sizeRun) addFootprint(i int, name string) {
	_, rss, err := usage(r.c.pids()[i])
	r.check(err)
	peak, err := peakMemory(r.c.pids()[i])
	r.check(err)
	total, err := dirSize(r.flagOf(i, "--data-dir"))
	r.check(err)
	r.add(name+": RSS", "%.0f MiB", float64(rss>>20))
	r.add(name+": peak RSS", "%.0f MiB", float64(peak>>20))
	r.addMB(name+": stored", r.stored(i))
	r.addMB(name+": data directory", float64(total))
}

// lifeCycle writes to member 1, while it replaces member 2 and kills member 0, the leader. Member 0
// has no --backup-to until then. So loading uploads nothing, and the failover starts a full backup.
func (r *sizeRun) lifeCycle(ctx context.Context) error {
	r.releaseLog(ctx)
	r.step("add member 1", func() error { return r.addVoter(ctx) })
	r.step("add member 2", func() error { return r.addVoter(ctx) })
	if r.err != nil {
		return r.err
	}
	conn, err := connect(r.c.addrs[1])
	if err != nil {
		return err
	}
	defer conn.Close()
	plan := r.data.steadyPlan(r.opts.lifeRate, max(r.settle, time.Second))
	plan.ledger = true
	stop := r.data.startWrites(ctx, conn, plan)
	defer stop()
	sleep(ctx, r.settle)

	r.addFootprint(2, "replaced member")
	r.step("replace member 2", func() error { return r.replaceLast(ctx) })
	r.check(r.retry(ctx, func() error { return r.c.moveLeader(ctx, 0) }))
	r.addFootprint(0, "killed leader")
	r.step("failover", func() error {
		r.down = 0
		r.check(r.c.procs[0].Process.Kill())
		r.touch(ctx, 1)
		return nil
	})
	elected := time.Now()
	r.step("restart member 0", func() error { return r.restartFirst(ctx, r.backupFlags()...) })
	if !r.isEtcd() {
		r.check(r.awaitLog(ctx, logFullBackup, 0))
		r.add("full backup, since the failover", "%.2f s", time.Since(elected).Seconds())
		r.step("drill", func() error { return r.drill(ctx) })
	}
	res := stop()
	r.addWrites(res)
	r.addCount("transfers begun", r.transfers())
	r.step("verify writes, hashes and alarms", func() error { return r.verify(ctx, res) })
	r.addMB("logical size", r.data.bytes())
	for i := range r.c.procs {
		r.addFootprint(i, fmt.Sprint("member ", i))
	}
	return nil
}

func (r *sizeRun) addVoter(ctx context.Context) error {
	r.check(r.join(ctx, r.backupFlags()...))
	id := r.status(ctx, len(r.c.procs)-1).GetHeader().GetMemberId()
	r.reconfigure(ctx, rpctypes.ErrMemberNotLearner, func(c pb.ClusterClient) error {
		_, err := c.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
		return err
	})
	return r.err
}

// replaceLast replaces the last member as after the loss of its machine.
func (r *sizeRun) replaceLast(ctx context.Context) error {
	c := r.c
	i := len(c.procs) - 1
	id := r.status(ctx, i).GetHeader().GetMemberId()
	r.check(c.procs[i].Process.Kill())
	<-c.exited[i]
	r.check(os.RemoveAll(r.flagOf(i, "--data-dir")))
	c.procs = c.procs[:i]
	c.exited = c.exited[:i]
	c.logs = c.logs[:i]
	c.addrs = c.addrs[:i]
	c.argv = c.argv[:i]
	r.reconfigure(ctx, rpctypes.ErrMemberNotFound, func(c pb.ClusterClient) error {
		_, err := c.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	})
	return r.addVoter(ctx)
}

func (r *sizeRun) drill(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, r.opts.detcdutl, "backup", "verify", bucketURL(r.c.bucket),
		"--wait=10m", "--endpoints=http://"+strings.Join(r.c.addrs, ",http://"))
	cmd.Env = append(os.Environ(), "TMPDIR="+filepath.Dir(r.c.bucket)) // for the restored values
	cmd.SysProcAttr = killWithParent()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// verify fails if an alarm was raised, an acknowledged write is lost, or the hashes differ.
func (r *sizeRun) verify(ctx context.Context, res writeResult) error {
	// detcd clears NOSPACE by itself, so only the log shows an earlier one.
	raised := r.logged("raising the NOSPACE alarm") + r.logged("raised the NOSPACE alarm")
	r.check(r.call(ctx, 0, func(conn *grpc.ClientConn) error {
		resp, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{})
		raised += len(resp.GetAlarms())
		return err
	}))
	if raised > 0 || res.succeeded == 0 {
		return fmt.Errorf("%d alarms were raised, and %d writes succeeded", raised, res.succeeded)
	}
	revision := r.touch(ctx, 1)
	var hashes []uint32
	for i, addr := range r.c.addrs {
		r.checkKeys(ctx, i, r.data.keys) // also waits until the member has applied all writes
		conn, err := connect(addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		ledger, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(ledgerPrefix),
			RangeEnd: []byte(ledgerEnd), Serializable: true}, grpc.MaxCallRecvMsgSize(1<<30))
		r.check(err)
		present := map[string]bool{}
		for _, kv := range ledger.GetKvs() {
			present[string(kv.Key)] = true
		}
		for _, key := range res.acknowledged {
			if !present[key] {
				return fmt.Errorf("member %d lost the acknowledged write of %s", i, key)
			}
		}
		request := &pb.HashKVRequest{Revision: revision}
		hash, err := pb.NewMaintenanceClient(conn).HashKV(ctx, request)
		r.check(err)
		hashes = append(hashes, hash.GetHash())
		if hashes[i] != hashes[0] {
			return fmt.Errorf("the members' hashes at revision %d differ: %v", revision, hashes)
		}
	}
	return nil
}
