package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// sickMember is the index of the member that gets the fault. If it is a follower, member 1 leads.
const sickMember = 0

// grayFault is a row of the gray-failure table.
type grayFault struct {
	name     string // in -gray-faults
	label    string // in README.md
	onLeader bool   // the sick member is the leader
	inject   injector
	// before is an earlier fault, or nil. The streams are open meanwhile, but no requests count.
	before injector
	// extraPuts is the rate of additional small puts, which are not measured.
	extraPuts int
	// coldReads directs the gets at values on disk. etcd skips such a row: it reads through mmap,
	// which strace cannot delay.
	coldReads bool
	// equal means that no member is better than another, so a new leader can only harm.
	equal bool
	// bulk replaces heavyLoad. Such a fault has no light row.
	bulk bulkLoad
	// alone keeps other trials from running meanwhile, as this one takes all CPU time.
	alone bool
	// mtu replaces ethernetMTU where the relay would be the bottleneck.
	mtu int
	// minMeasure and timeout allow for a fault under which even etcd needs long.
	minMeasure, timeout time.Duration
}

func (f grayFault) requestTimeout() time.Duration { return cmp.Or(f.timeout, grayRequestTimeout) }

// injector injects a fault. If it must keep acting or clean up, it blocks until ctx is done.
type injector func(ctx context.Context, t *grayTrial) error

var (
	cutLink  = &impairment{loss: 1}
	slowLink = &impairment{delay: 150 * time.Millisecond}
)

// grayFaults are all rows, in the order of the table.
var grayFaults = []grayFault{
	{name: "none", label: "no fault", equal: true, inject: impairLinks(nil)},
	{name: "partial", label: "follower cut from the leader only", inject: impairLinks(cutLink, 1)},
	{name: "one-way", label: "leader receives nothing", onLeader: true, inject: dropInbound},
	{name: "mtu", label: "leader loses packets above 1,000 B", onLeader: true,
		inject: impairLinks(&impairment{maxBytes: 1000}, 1, 2)},
	{name: "narrow-link", label: "follower's links at 200 kbit/s",
		inject: impairLinks(&impairment{rate: 25_000}, 1, 2)},
	{name: "hung-leader-disk", label: "leader's fsync hangs", onLeader: true,
		inject: delaySyncs(time.Minute)},
	{name: "hung-disk", label: "follower's fsync hangs", inject: delaySyncs(time.Minute)},
	{name: "hung-log", label: "follower's fsync and server log hang", inject: hangDiskAndLog},
	{name: "full-disk", label: "follower's disk is full", inject: leaveSpace(0, sickMember)},
	{name: "low-disk", label: "follower has 50 MB free", inject: leaveSpace(lowSpace, sickMember)},
	{name: "full-leader", label: "leader's disk is full", onLeader: true,
		inject: leaveSpace(0, sickMember)},
	{name: "stall", label: "follower's fsync stalls once for 2.5 s", inject: stallOnce},
	{name: "busy-disk", label: "follower's fsync takes 0.8 s, 500 more puts/s", extraPuts: 500,
		inject: delaySyncs(800 * time.Millisecond)},
	{name: "slow-reads", label: "leader's value reads take 0.2 s", onLeader: true, coldReads: true,
		inject: delayValueReads(200 * time.Millisecond)},
	{name: "hung-reads", label: "leader's value reads hang", onLeader: true, coldReads: true,
		inject: delayValueReads(time.Minute)},
	{name: "starved", label: "leader runs 50 ms in every 450", onLeader: true,
		inject: suspend(400*time.Millisecond, 50*time.Millisecond)},
	{name: "throttled", label: "leader nearly frozen, at 0.5% of a CPU", onLeader: true,
		inject: throttle},
	{name: "frozen", label: "follower frozen", inject: suspend(time.Hour, 0)},
	{name: "slow-link", label: "leader at 300 ms RTT", onLeader: true,
		inject: impairLinks(slowLink, 1, 2)},
	{name: "far-leader", label: "leader at 1.2 s RTT", onLeader: true, inject: moveFarAway},
	{name: "lossy", label: "leader loses 15% of packets", onLeader: true,
		inject: impairLinks(&impairment{loss: 0.15}, 1, 2)},
	{name: "flapping", label: "follower cut off for 3 s in every 5", inject: flap},
	{name: "crash-loop", label: "first leader killed every 4 s", onLeader: true, inject: crashLoop},
	{name: "rolling", label: "rolling restart", onLeader: true, inject: rollingRestart},
	{name: "slow-election", label: "leader crashes, followers' fsync takes 1 s", onLeader: true,
		minMeasure: 35 * time.Second, timeout: 10 * time.Second,
		inject: together(delaySyncsAt(time.Second, 1, 2), crashSoon)},
	{name: "no-quorum", label: "both followers crash", onLeader: true, inject: crashFollowers},
	{name: "removal", label: "one disk is full, a healthy member is removed",
		minMeasure: 20 * time.Second, mtu: maxMTU,
		before: outgrowDisk, inject: removeHealthyMember},
	{name: "two-disks", label: "one disk is full, then another has 50 MB free",
		minMeasure: 20 * time.Second, mtu: maxMTU,
		before: outgrowDisk, inject: inOrder(leaveSpace(lowSpace, 2), tryDelete)},
	// The remaining faults affect all members alike.
	{name: "all-slow", label: "all links at 300 ms RTT", onLeader: true, equal: true,
		inject: impairAllLinks(slowLink)},
	{name: "all-cut", label: "total partition for 3 s", onLeader: true, inject: cutAllLinksBriefly},
	{name: "all-slow-disks", label: "every fsync takes 1.3 s", onLeader: true, equal: true,
		timeout: 10 * time.Second, inject: delaySyncsAt(1300*time.Millisecond, 0, 1, 2)},
	{name: "all-low-disks", label: "all disks have 50 MB free", onLeader: true, equal: true,
		inject: inOrder(leaveSpace(lowSpace, 0, 1, 2), tryDelete)},
	{name: "all-full-disks", label: "all disks are full", onLeader: true,
		inject: inOrder(leaveSpace(0, 0, 1, 2), tryDelete)},
	{name: "import", label: "bulk import, all links at 10 Mbit/s", onLeader: true, equal: true,
		bulk: bulkLoad{callers: 24, valueBytes: 100_000}, minMeasure: 25 * time.Second,
		timeout: 10 * time.Second, inject: impairAllLinks(&impairment{rate: 1_250_000})},
	{name: "overload", label: "1,200 callers saturate the CPU", onLeader: true, equal: true,
		bulk: bulkLoad{callers: 1200, valueBytes: 4000}, alone: true, mtu: maxMTU,
		inject: impairLinks(nil)},
}

func inOrder(steps ...injector) injector {
	return func(ctx context.Context, t *grayTrial) error {
		for _, step := range steps {
			if err := step(ctx, t); err != nil {
				return err
			}
		}
		return nil
	}
}

func together(parts ...injector) injector {
	return func(ctx context.Context, t *grayTrial) (err error) {
		errs := make(chan error)
		for _, part := range parts {
			go func() { errs <- part(ctx, t) }()
		}
		for range parts {
			err = errors.Join(err, <-errs)
		}
		return err
	}
}

// moveFarAway raises the delay in steps, so that no gap between heartbeats causes an election.
func moveFarAway(ctx context.Context, t *grayTrial) error {
	const step = 120 * time.Millisecond
	for delay := step; delay <= 5*step; delay += step {
		t.hosts.impair(&impairment{delay: delay}, sickMember, 1, 2)
		sleep(ctx, 200*time.Millisecond)
	}
	return nil
}

func impairLinks(link *impairment, peers ...int) injector {
	return func(_ context.Context, t *grayTrial) error {
		t.hosts.impair(link, sickMember, peers...)
		return nil
	}
}

func dropInbound(_ context.Context, t *grayTrial) error {
	t.hosts.links[1][sickMember].Store(cutLink)
	t.hosts.links[2][sickMember].Store(cutLink)
	return nil
}

func flap(ctx context.Context, t *grayTrial) error {
	for ctx.Err() == nil {
		t.hosts.impair(cutLink, sickMember, 1, 2)
		sleep(ctx, 3*time.Second)
		t.hosts.impair(nil, sickMember, 1, 2)
		sleep(ctx, 2*time.Second)
	}
	return nil
}

func (h *hosts) impairAll(link *impairment) {
	h.impair(link, 0, 1, 2)
	h.impair(link, 1, 2)
}

func impairAllLinks(link *impairment) injector {
	return func(_ context.Context, t *grayTrial) error {
		t.hosts.impairAll(link)
		return nil
	}
}

func cutAllLinksBriefly(ctx context.Context, t *grayTrial) error {
	t.hosts.impairAll(cutLink)
	sleep(ctx, 3*time.Second)
	t.hosts.impairAll(nil)
	return nil
}

func delaySyncs(delay time.Duration) injector { return delaySyncsAt(delay, sickMember) }

func delaySyncsAt(delay time.Duration, members ...int) injector {
	var parts []injector
	for _, member := range members {
		parts = append(parts, func(ctx context.Context, t *grayTrial) error {
			return t.strace(ctx, member, straceDelay(syncCalls, delay))
		})
	}
	return together(parts...)
}

func stallOnce(ctx context.Context, t *grayTrial) error {
	ctx, cancel := context.WithTimeout(ctx, 2500*time.Millisecond)
	defer cancel()
	return delaySyncs(time.Minute)(ctx, t)
}

// delayValueReads filters by path, as Go's runtime also reads its cgroup with pread64.
func delayValueReads(delay time.Duration) injector {
	return func(ctx context.Context, t *grayTrial) error {
		pattern := filepath.Join(t.hosts.dataDirs[sickMember], "member", "*", "*.val")
		files, _ := filepath.Glob(pattern) // a bad pattern matches nothing
		if len(files) == 0 {
			return fmt.Errorf("no value file matches %s", pattern)
		}
		args := straceDelay("pread64", delay)
		for _, file := range files {
			args = append(args, "-P", file)
		}
		return t.strace(ctx, sickMember, args)
	}
}

// strace stays attached to a member until ctx ends or the member exits.
func (t *grayTrial) strace(ctx context.Context, member int, args []string) error {
	pid := strconv.Itoa(t.cluster.pids()[member])
	cmd := exec.CommandContext(ctx, "strace", append(args, "-p", pid)...)
	cmd.SysProcAttr = killWithParent()
	text, err := cmd.CombinedOutput()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("strace: %w: %s", err, text)
	}
	return nil
}

// hangDiskAndLog blocks both the fsyncs and the server log.
func hangDiskAndLog(ctx context.Context, t *grayTrial) error {
	if err := t.hosts.blockLog(sickMember); err != nil {
		return err
	}
	return delaySyncs(time.Minute)(ctx, t)
}

func suspend(stopped, running time.Duration) injector {
	return func(ctx context.Context, t *grayTrial) error {
		for ctx.Err() == nil {
			resume, err := t.cluster.freeze(sickMember)
			if err != nil {
				return err
			}
			sleep(ctx, stopped)
			resume()
			sleep(ctx, running)
		}
		return nil
	}
}

// throttle gives the sick member 1 ms of CPU time in every 200 ms.
func throttle(ctx context.Context, t *grayTrial) (err error) {
	parent, v1, err := cpuCgroup()
	if err != nil {
		return err
	}
	group, err := os.MkdirTemp(parent, "bench-gray-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(group)) }()
	set := func(file, value string) error {
		return os.WriteFile(filepath.Join(group, file), []byte(value), 0)
	}
	if v1 {
		err = errors.Join(set("cpu.cfs_period_us", "200000"), set("cpu.cfs_quota_us", "1000"))
	} else {
		err = set("cpu.max", "1000 200000")
	}
	pid := strconv.Itoa(t.cluster.pids()[sickMember])
	err = errors.Join(err, set("cgroup.procs", pid))
	if err == nil {
		<-ctx.Done()
	}
	// Only an empty cgroup can be removed, and a throttled process would take long to exit.
	_ = set("../cgroup.procs", pid) // it may have exited
	return err
}

// cpuCgroup returns a cgroup whose children can have a CPU quota. With cgroup v2 that is the root,
// as no other cgroup may have both processes and such children.
func cpuCgroup() (dir string, v1 bool, _ error) {
	const root = "/sys/fs/cgroup"
	own, _ := os.ReadFile("/proc/self/cgroup") // on an error nothing matches
	match := regexp.MustCompile(`:cpu(?:,cpuacct)?:(.*)`).FindSubmatch(own)
	if match != nil {
		return filepath.Join(root, "cpu", string(match[1])), true, nil
	}
	enabled, _ := os.ReadFile(filepath.Join(root, "cgroup.subtree_control"))
	if !regexp.MustCompile(`\bcpu\b`).Match(enabled) {
		return "", false, errors.New("the cpu controller in " + root)
	}
	return root, false, nil
}

// crashSoon lets another fault take effect first.
func crashSoon(ctx context.Context, t *grayTrial) error {
	sleep(ctx, 2*time.Second)
	t.stopped[sickMember] = true
	return t.cluster.procs[sickMember].Process.Kill()
}

func crashFollowers(_ context.Context, t *grayTrial) (err error) {
	for _, member := range []int{1, 2} {
		t.stopped[member] = true
		err = errors.Join(err, t.cluster.procs[member].Process.Kill())
	}
	return err
}

func crashLoop(ctx context.Context, t *grayTrial) error {
	for ctx.Err() == nil {
		if err := t.restart(ctx, sickMember, syscall.SIGKILL, time.Second); err != nil {
			return err
		}
		sleep(ctx, 3*time.Second)
	}
	return nil
}

func rollingRestart(ctx context.Context, t *grayTrial) error {
	for i := sickMember; ctx.Err() == nil; i = (i + 1) % len(t.cluster.procs) {
		if err := t.restart(ctx, i, syscall.SIGTERM, 0); err != nil {
			return err
		}
		if err := t.cluster.awaitLeader(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		sleep(ctx, 3*time.Second)
	}
	return nil
}

// restart signals a member, and starts it again once it has been down for the given time.
func (t *grayTrial) restart(ctx context.Context, i int, sig os.Signal, downtime time.Duration) error {
	t.log.Printf("signalling member %d: %v", i, sig)
	if err := t.cluster.procs[i].Process.Signal(sig); err != nil {
		return fmt.Errorf("member %d: %w", i, err)
	}
	select {
	case <-t.cluster.exited[i]:
	case <-ctx.Done():
		t.stopped[i] = true
		return nil
	}
	time.Sleep(downtime)
	return t.cluster.restart(i)
}

// grayFaultNames lists the values of -gray-faults.
func grayFaultNames() string {
	var names []string
	for _, f := range grayFaults {
		names = append(names, f.name)
	}
	return strings.Join(names, ",")
}
