package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// opGray is the value of -ops that measures gray failures. A trial is one fault on one contender.
// Each runs in a child process with namespaces of its own, so that trials can run in parallel, and
// the kernel removes their mounts and interfaces however they end.
const opGray = "gray"

// trialTimeout bounds a trial, which takes about 25 s.
const trialTimeout = 2 * time.Minute

// grayOptions are the flags of -ops=gray.
type grayOptions struct {
	faults, clients string
	parallel        int
	logs            string
	trial           string // the contender's name, in a trial's process
}

// grayJobs returns a job for each fault and client that the flags name.
func (o options) grayJobs() (jobs []job, _ error) {
	measure := grayMeasure
	if o.short {
		measure = graySettle + 2*time.Second
	}
	for name := range strings.SplitSeq(o.gray.faults, ",") {
		i := slices.IndexFunc(grayFaults, func(f grayFault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-gray-faults: no fault %q; want %s", name, grayFaultNames())
		}
		for client := range strings.SplitSeq(o.gray.clients, ",") {
			if _, ok := grayClients[client]; !ok {
				return nil, fmt.Errorf("-gray-clients: no client %q; "+
					"want clientv3, clientv3-one, grpc or grpc-one", client)
			}
			l := grayLoad{fault: grayFaults[i], client: client, measure: measure}
			jobs = append(jobs, job{workload: l, members: 3, withoutEtcd: l.fault.coldReads})
		}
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

// runTrials is runJobs for -ops=gray. args is the command line, which the trials inherit.
func (o options) runTrials(
	ctx context.Context, jobs []job, args []string,
) (outcomes []outcome, _ error) {
	for _, j := range jobs {
		for _, c := range o.contendersFor(j) {
			outcomes = append(outcomes, outcome{members: j.members, workload: j.workload, contender: c.name})
		}
	}
	errs := make([]error, len(outcomes))
	sem := make(chan struct{}, o.gray.parallel)
	var trials sync.WaitGroup
	for i, out := range outcomes {
		sem <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		trials.Go(func() {
			defer func() { <-sem }()
			figures, err := o.spawnTrial(ctx, args, out.workload.(grayLoad), out.contender)
			var failure string
			if err != nil {
				failure = err.Error()
				errs[i] = fmt.Errorf("%s, %s: %w", out.contender, out.workload.label(), err)
			}
			outcomes[i] = newOutcome(out.members, out.workload, out.contender, [][]figure{figures}, failure)
			fmt.Fprintf(os.Stderr, "%s, %s: failed requests: %s\n",
				out.workload.label(), out.contender, outcomes[i].cell("failed"))
		})
	}
	trials.Wait()
	return outcomes, errors.Join(errs...)
}

// spawnTrial runs this program again, for runTrial.
func (o options) spawnTrial(
	ctx context.Context, args []string, l grayLoad, contender string,
) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, slices.Concat(args, []string{
		"-report=", "-dir=" + o.dir, "-detcd=" + o.detcd, "-etcd=" + o.etcd,
		"-gray-faults=" + l.fault.name, "-gray-clients=" + l.client, "-gray-trial=" + contender,
	})...)
	cmd.Env = append(os.Environ(), "NO_PROXY=*") // only loopback addresses are exempt by default
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = isolatedProcAttr()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 15 * time.Second
	text, err := cmd.Output()
	if err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	var values []float64
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, err
	}
	return grayFigures(values), nil
}

// runTrial measures one job on one contender, and prints the values for spawnTrial.
func (o options) runTrial(ctx context.Context, j job) (err error) {
	all := o.contenders()
	i := slices.IndexFunc(all, func(c contender) bool { return c.name == o.gray.trial })
	l, ok := j.workload.(grayLoad)
	if i < 0 || !ok {
		return errors.New("-gray-trial is internal")
	}
	l.hosts, err = newHosts()
	if err != nil {
		return err
	}
	j.workload = l
	// These restore the defaults. A blocked log and a full disk depend on them.
	o.serverFlags = "--log-level=info --quota-backend-bytes=2147483648 " + o.serverFlags
	run := &contenderRun{contender: all[i]}
	defer run.stop()
	figures, err := o.runRound(ctx, j, run, 0)
	if o.gray.logs != "" && run.dir != "" {
		logDir := filepath.Join(o.gray.logs, l.fault.name+"-"+l.client+"-"+run.name)
		err = errors.Join(err, copyLogs(run.dir, logDir))
	}
	if err != nil {
		return fmt.Errorf("%s, %s: %w", l.label(), run.name, err)
	}
	var values []float64
	for _, f := range figures {
		values = append(values, f.value)
	}
	return json.NewEncoder(os.Stdout).Encode(values)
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
