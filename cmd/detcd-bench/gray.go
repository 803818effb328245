package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"
)

// opGray is the value of -ops that measures gray failures. A trial is one row on one contender.
// Each runs in a child process with namespaces of its own, so that trials can run in parallel, and
// the kernel removes their mounts and interfaces however they end.
const opGray = "gray"

// trialTimeout bounds the time that a trial takes beyond its measurement, usually 10 s.
const trialTimeout = 2 * time.Minute

// grayOptions are the flags of -ops=gray.
type grayOptions struct {
	faults, loads, clients string
	parallel, runs         int
	measure                time.Duration
	results, logs, summary string
	verbose                bool
	trial                  string // the contender's name, in a trial's process
}

// grayJobs returns a job for each load and fault that the flags name.
func (o options) grayJobs() (jobs []job, _ error) {
	clients := strings.Split(o.gray.clients, ",")
	for _, client := range clients {
		if grayClients[client] == nil {
			return nil, fmt.Errorf("-gray-clients: no client %q; want grpc-one or some of %s",
				client, defaultGrayClients)
		}
	}
	measure := grayMeasure
	if o.short {
		measure = graySettle + 2*time.Second
	}
	for level := range strings.SplitSeq(o.gray.loads, ",") {
		if level != "light" && level != "heavy" {
			return nil, fmt.Errorf("-gray-loads: no load %q; want light or heavy", level)
		}
		for name := range strings.SplitSeq(o.gray.faults, ",") {
			i := slices.IndexFunc(grayFaults, func(f grayFault) bool { return f.name == name })
			if i < 0 {
				return nil, fmt.Errorf("-gray-faults: no fault %q; want %s", name, grayFaultNames())
			}
			l := grayLoad{fault: grayFaults[i], heavy: level == "heavy", clients: clients}
			l.randomValues = o.keys.values.random
			l.measure = max(cmp.Or(o.gray.measure, measure), l.fault.minMeasure)
			if l.heavy || l.fault.bulk.callers == 0 {
				jobs = append(jobs, job{workload: l, members: 3, withoutEtcd: l.fault.coldReads})
			}
		}
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("-gray-loads: %s needs the heavy load", o.gray.faults)
	}
	return jobs, nil
}

// checkGray reports all missing prerequisites of -ops=gray, before anything is built.
func (o options) checkGray() error {
	if runtime.GOOS != "linux" {
		return errors.New("-ops=gray needs Linux, for its network and mount namespaces")
	}
	var missing []string
	probe := exec.Command("true")
	probe.SysProcAttr = isolatedProcAttr()
	if os.Geteuid() != 0 {
		missing = append(missing, "root")
	} else if probe.Run() != nil {
		missing = append(missing, "permission to create namespaces (CAP_SYS_ADMIN)")
	}
	for _, tool := range []string{"strace", "ip", "nsenter"} {
		if _, err := exec.LookPath(tool); err != nil {
			missing = append(missing, "the program "+tool)
		}
	}
	if _, err := os.Stat(tunDevice); err != nil {
		missing = append(missing, tunDevice)
	}
	if _, _, err := cpuCgroup(); err != nil && strings.Contains(o.gray.faults, "throttled") {
		missing = append(missing, err.Error())
	}
	if len(missing) > 0 {
		return errors.New("-ops=gray needs " + strings.Join(missing, ", "))
	}
	return nil
}

// spawnTrial runs this program again, for runTrial.
func (o options) spawnTrial(
	ctx context.Context, args []string, l grayLoad, contender string, run int,
) (result grayResult, _ error) {
	ctx, cancel := context.WithTimeout(ctx, l.measure+trialTimeout)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return result, err
	}
	logs := o.gray.logs
	if logs != "" {
		logs = filepath.Join(logs, l.trialName(run)+"-"+contender)
	}
	cmd := exec.CommandContext(ctx, self, slices.Concat(args, []string{
		"-report=", "-dir=" + o.dir, "-detcd=" + o.detcd, "-etcd=" + o.etcd, "-gray-logs=" + logs,
		"-gray-faults=" + l.fault.name, "-gray-loads=" + l.level(), "-gray-trial=" + contender,
	})...)
	cmd.Env = append(os.Environ(), "NO_PROXY=*") // only loopback addresses are exempt by default
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = isolatedProcAttr()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 15 * time.Second
	text, err := cmd.Output()
	if err != nil {
		return result, errors.Join(err, ctx.Err())
	}
	err = json.Unmarshal(text, &result)
	result.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return result, err
}

// runTrial measures one job on one contender, and prints the result for spawnTrial.
func (o options) runTrial(ctx context.Context, j job) (err error) {
	all := o.contenders()
	i := slices.IndexFunc(all, func(c contender) bool { return c.name == o.gray.trial })
	l, ok := j.workload.(grayLoad)
	if i < 0 || !ok {
		return errors.New("-gray-trial is internal")
	}
	// Idle threads and garbage collection would take CPU time from the trials beside this one.
	if !l.fault.alone {
		runtime.GOMAXPROCS(1)
	}
	debug.SetGCPercent(400)
	l.hosts, err = newHosts(cmp.Or(l.fault.mtu, ethernetMTU))
	if err != nil {
		return err
	}
	l.result = &grayResult{}
	j.workload = l
	o.serverFlags += " --listen-metrics-urls=http://0.0.0.0:" + grayMetricsPort
	// These restore the defaults. A blocked log and a full disk depend on them.
	o.serverFlags = "--log-level=info --quota-backend-bytes=2147483648 " + o.serverFlags
	run := &contenderRun{contender: all[i]}
	defer run.stop()
	_, err = o.runRound(ctx, j, run, 0)
	if o.gray.logs != "" && run.dir != "" {
		err = errors.Join(err, copyLogs(run.dir, o.gray.logs))
	}
	if err != nil {
		return fmt.Errorf("%s, %s: %w", l.label(), run.name, err)
	}
	return json.NewEncoder(os.Stdout).Encode(l.result)
}

func copyLogs(from, to string) error {
	entries, err := os.ReadDir(from)
	errs := []error{err, os.MkdirAll(to, 0o755)}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".log" {
			text, err := os.ReadFile(filepath.Join(from, entry.Name()))
			errs = append(errs, err, os.WriteFile(filepath.Join(to, entry.Name()), text, 0o644))
		}
	}
	return errors.Join(errs...)
}
