package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// options are the flags.
type options struct {
	detcd, etcd string // binaries; built if empty
	baseline    string // another build of detcd, or empty
	mixed       mixedBuild
	dir         string
	serverFlags string
	report      string
	tables      string
	profile     string
	short       bool

	ops, members    string
	client, clients string
	cond            conditions
	rounds, rate    int
	measure, warmUp time.Duration
	keys            keySpec
	watch           watchLoad
	lease           leaseLoad
	storeKeys       string
	nodes           int
	gray            grayOptions
	size            sizeOptions
	features        featureOptions
}

const defaultOps = "put,lrange,nosync,watch,lease,failover,store,kube,beats"

// parse parses a command line. docs/benchmarks.md is measured with the defaults and states them:
// change both together.
func parse(args []string) (o options, _ error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.StringVar(&o.detcd, "detcd", "", "detcd binary (default: built from the parent directory)")
	f.StringVar(&o.etcd, "etcd", "", "stock etcd binary (default: built from etcd.mod); none skips etcd")
	f.StringVar(&o.baseline, "baseline", "", "another detcd binary to compare with")
	f.StringVar(&o.mixed.binary, "mixed", "",
		"another detcd binary: adds a cluster in which one member runs it")
	f.IntVar(&o.mixed.member, "mixed-member", 0,
		"index of that member; in gray, 0 is the sick one, and 1 leads if 0 does not")
	f.StringVar(&o.dir, "dir", filepath.Join("../..", "tmp"), "directory for data, on a real disk")
	f.StringVar(&o.serverFlags, "server-flags", "", "additional flags for all servers, separated by spaces")
	f.StringVar(&o.report, "report", "",
		"measure the figures of docs/benchmarks.md, and update the docs of the repository in this directory")
	f.StringVar(&o.tables, "tables", pageTables, "-report: measure and rewrite only these tables")
	f.StringVar(&o.profile, "profile", "", "save a CPU profile of each leader in each load to this directory")
	f.BoolVar(&o.short, "short", false, "2 short rounds with a hundredth of the data, for a rough result")

	f.StringVar(&o.ops, "ops", defaultOps, "workloads; lrange reads linearizably; "+
		"backups is put with --backup-to and without; shadow is put at etcd "+
		"with a shadow and with a watcher; steady is a mixed load at a fixed rate; "+
		"slowdisk is put and get at a member with slow fsyncs, and needs strace; "+
		"features is the CPU time of every feature, and runs alone; "+
		"size is the maintenance of large stores, and runs alone; "+
		"gray is a fault matrix, runs alone, and needs root")
	f.StringVar(&o.members, "members", "3", "cluster sizes; nosync, store and kube have one member")
	f.IntVar(&o.rounds, "rounds", 4,
		"rounds per server and workload; nosync and failover run more, store and kube one")
	f.DurationVar(&o.measure, "measure", 4*time.Second, "length of a round")
	f.DurationVar(&o.warmUp, "warm", 500*time.Millisecond, "unmeasured warm-up before each round")
	f.IntVar(&o.keys.values.bytes, "value-bytes", 256, "put, lrange, watch, store: size of values")
	f.BoolVar(&o.keys.values.random, "random-values", false,
		"incompressible values instead of Kubernetes objects; kube, beats, size and features ignore it")
	f.StringVar(&o.client, "client", "raw",
		"put, lrange: raw (a minimal gRPC client), grpc (grpc-go) or clientv3")
	f.BoolVar(&o.cond.tls, "tls", false,
		"put, lrange: mutual TLS for clients and peers; needs -client=clientv3")
	f.IntVar(&o.rate, "rate", 0, "put, lrange: calls per second of all clients (0: no limit)")
	f.DurationVar(&o.cond.fsyncDelay, "fsync-delay", 0,
		"put, lrange: time added to each fsync of all members; needs strace")
	f.StringVar(&o.clients, "clients", "1/1,1000/100", "put, lrange: clients/connections of each load")
	f.IntVar(&o.keys.space, "key-space", 10000, "put, lrange: number of different keys")
	f.BoolVar(&o.keys.sequential, "sequential", false, "put, lrange: keys in order, not at random")
	f.IntVar(&o.watch.watchers, "watchers", 10000, "watch: number of watchers, all of one key range")
	f.IntVar(&o.watch.streams, "watch-streams", 100, "watch: connections that the watchers are spread over")
	f.IntVar(&o.watch.writers, "watch-writers", 16, "watch: clients that put into the range")
	f.IntVar(&o.watch.maxAhead, "watch-ahead", 1000, "watch: puts that writers may be ahead of the average watcher")
	f.IntVar(&o.lease.leases, "leases", 100000, "lease: number of leases")
	f.IntVar(&o.lease.streams, "lease-streams", 100, "lease: connections that renew them")
	f.IntVar(&o.lease.pipeline, "lease-pipeline", 16, "lease: renewals in flight per connection")
	f.StringVar(&o.storeKeys, "store-keys", "10000,100000,1000000", "store: numbers of keys; a load for each")
	f.IntVar(&o.nodes, "nodes", 1000, "kube: number of Kubernetes nodes, with 30 pods each")
	f.StringVar(&o.gray.faults, "gray-faults", grayFaultNames(), "gray: faults to inject")
	f.StringVar(&o.gray.loads, "gray-loads", "light,heavy", "gray: loads to run each fault at")
	f.StringVar(&o.gray.clients, "gray-clients", defaultGrayClients,
		"gray: clients that run together in each trial; there is also grpc-one")
	f.IntVar(&o.gray.parallel, "gray-parallel", 4,
		"gray: clusters that run at the same time; one under heavy load counts twice")
	f.IntVar(&o.gray.runs, "gray-runs", confirmingRuns,
		"gray: most runs of a row with a suspect cell; 0 only prints the saved results")
	f.DurationVar(&o.gray.measure, "gray-measure", 0,
		"gray: length of the measurement (default 15s; some faults need more)")
	f.StringVar(&o.gray.results, "gray-results", "", "gray: save and reuse results in this directory")
	f.StringVar(&o.gray.summary, "gray-summary", "", "gray: write a Markdown summary to this file")
	f.BoolVar(&o.gray.verbose, "gray-verbose", false, "gray: also print latencies and all probes")
	f.StringVar(&o.gray.logs, "gray-logs", "", "gray: keep member and client logs in this directory")
	f.StringVar(&o.gray.trial, "gray-trial", "", "internal: run one contender of gray")
	o.size.register(f)
	o.features.register(f)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	if o.short {
		o.rounds = 2
		o.measure = 500 * time.Millisecond
		o.warmUp = 100 * time.Millisecond
	}
	return o, o.validate()
}

func (o options) validate() error {
	switch {
	case min(o.rounds, o.keys.space, o.keys.values.bytes, o.nodes) < 1 || o.measure <= 0 || o.warmUp < 0:
		return errors.New("-rounds, -key-space, -value-bytes, -nodes and -measure must be positive")
	case min(o.watch.watchers, o.watch.streams, o.watch.writers, o.watch.maxAhead) < 1:
		return errors.New("-watchers, -watch-streams, -watch-writers and -watch-ahead must be positive")
	case o.watch.watchers%o.watch.streams != 0:
		return errors.New("-watchers: want a multiple of -watch-streams")
	case min(o.lease.leases, o.lease.streams) < 1 || o.lease.leases%o.lease.streams != 0:
		return errors.New("-leases: want a multiple of -lease-streams")
	case o.lease.pipeline < 1 || o.lease.pipeline > o.lease.leases/o.lease.streams:
		return errors.New("-lease-pipeline: want a number from 1 to the leases of a stream")
	case dialers[o.client] == nil:
		return fmt.Errorf("-client=%s: want raw, grpc or clientv3", o.client)
	case o.cond.tls && o.client != nameClientV3:
		return errors.New("-tls needs -client=clientv3")
	case o.rate < 0:
		return errors.New("-rate must not be negative")
	case o.cond.fsyncDelay < 0:
		return errors.New("-fsync-delay must not be negative")
	case o.gray.parallel < 1:
		return errors.New("-gray-parallel must be positive")
	case o.gray.runs < 0 || o.gray.runs > confirmingRuns:
		return fmt.Errorf("-gray-runs: want 0 to %d", confirmingRuns)
	case o.gray.measure != 0 && o.gray.measure < graySettle+time.Second:
		return fmt.Errorf("-gray-measure: want at least %v", graySettle+time.Second)
	case o.ops == opSize && (o.report != "" || o.mixed.binary != "" || o.cond != conditions{}):
		return errors.New("-ops=size takes no -report, -mixed, -tls or -fsync-delay")
	case o.ops == opFeatures && (o.mixed.binary != "" || o.cond != conditions{}):
		return errors.New("-ops=features takes no -mixed, -tls or -fsync-delay")
	case o.ops == opFeatures && o.baseline != "" && o.etcd != noEtcd:
		return errors.New("-ops=features compares with one server: -baseline needs -etcd=none")
	case o.tables != pageTables && o.report == "":
		return errors.New("-tables needs -report")
	case o.ops == opGray && (o.members != "3" || o.cond != conditions{}):
		return errors.New("-ops=gray takes no -members, -tls or -fsync-delay")
	}
	return nil
}

// dialers maps the values of -client to dialers.
var dialers = map[string]dialer{
	"raw": dialRaw, "grpc": dialGRPC, nameClientV3: dialClientV3(nil),
}

// jobs returns the jobs for -ops and -members, in that order.
func (o options) jobs() (jobs []job, _ error) {
	sizes, err := parsePositiveInts("-members", o.members)
	if err != nil {
		return nil, err
	}
	if o.mixed.member < 0 || o.mixed.member >= slices.Min(sizes) {
		return nil, errors.New("-mixed-member: want an index from 0, below -members")
	}
	if o.ops == opGray {
		return o.grayJobs()
	}
	if o.ops == opSize {
		return o.sizeJobs()
	}
	if o.ops == opFeatures { // it has scenarios instead
		_, err := o.selectScenarios()
		return nil, err
	}
	for name := range strings.SplitSeq(o.ops, ",") {
		workloads, err := o.workloads(name)
		if err != nil {
			return nil, err
		}
		for _, w := range workloads {
			if _, ok := w.(standalone); ok {
				jobs = append(jobs, job{workload: w, members: 1})
				continue
			}
			for _, members := range sizes {
				// Smaller clusters lose their quorum without one member.
				if name != "failover" && name != "slowdisk" || members >= 3 {
					jobs = append(jobs, job{workload: w, members: members})
				}
			}
		}
	}
	if len(jobs) == 0 {
		return nil, errors.New("failover and slowdisk need -members=3 or more")
	}
	return jobs, nil
}

// workloads returns the workloads for one name in -ops.
func (o options) workloads(name string) (workloads []workload, _ error) {
	switch name {
	case "put":
		return o.callsLoads(opPut)
	case "lrange":
		return o.callsLoads(opLinearizable)
	case "backups":
		o.measure *= backupsRoundFactor
		workloads, err := o.callsLoads(opPut)
		for i, w := range workloads {
			workloads[i] = backupsLoad{w.(callsLoad)}
		}
		return workloads, err
	case "shadow":
		workloads, err := o.callsLoads(opPut)
		for i, w := range workloads {
			workloads[i] = shadowLoad{callsLoad: w.(callsLoad)}
		}
		return workloads, err
	case "nosync":
		l := noSyncLoad{writes: o.scaled(noSyncWrites), numRounds: 2 * o.rounds, values: o.keys.values}
		l.values.bytes = noSyncValueBytes
		return []workload{l}, nil
	case "watch":
		o.watch.values = o.keys.values
		o.watch.warmUp = o.warmUp
		o.watch.measure = o.measure
		return []workload{o.watch}, nil
	case "lease":
		o.lease.leases = o.lease.streams * max(o.scaled(o.lease.leases/o.lease.streams), o.lease.pipeline)
		o.lease.warmUp = o.warmUp
		o.lease.measure = o.measure
		return []workload{o.lease}, nil
	case "failover":
		// Election timeouts are random, so a frozen leader takes many trials.
		frozen := failoverLoad{numRounds: 5 * o.rounds, freeze: true}
		return []workload{failoverLoad{numRounds: 2*o.rounds - 1}, frozen}, nil
	case "slowdisk":
		follower := slowDiskLoad{keys: keySpec{space: 100, values: o.keys.values},
			measure: max(o.measure, 10*slowFsyncDelay), numRounds: (o.rounds + 1) / 2}
		leader := follower
		leader.onLeader = true
		return []workload{follower, leader}, nil
	case "store":
		sizes, err := parsePositiveInts("-store-keys", o.storeKeys)
		for _, n := range sizes {
			workloads = append(workloads, storeLoad{keys: o.scaled(n), values: o.keys.values, settle: o.settleTime()})
		}
		return workloads, err
	case "kube":
		return []workload{kubeLoad{nodes: o.scaled(o.nodes), settle: o.settleTime()}}, nil
	case "steady":
		return []workload{steadyLoad{rate: steadyRate, keys: o.keys.space,
			values: o.keys.values, measure: o.measure}}, nil
	case opGray, opSize, opFeatures:
		return nil, fmt.Errorf("-ops: %s cannot be combined with other loads", name)
	case "beats":
		return []workload{newHeartbeatLoad(o.measure)}, nil
	}
	return nil, fmt.Errorf("-ops: unknown workload %q; want backups, shadow, steady, "+
		"slowdisk, features, gray, size or some of %s", name, defaultOps)
}

// callsLoads returns a workload for each entry of -clients.
func (o options) callsLoads(kind op) (workloads []workload, _ error) {
	for text := range strings.SplitSeq(o.clients, ",") {
		clientText, connText, _ := strings.Cut(text, "/")
		clients, err1 := strconv.Atoi(clientText)
		conns, err2 := strconv.Atoi(connText)
		if cmp.Or(err1, err2) != nil || conns < 1 || clients < conns || clients%conns != 0 {
			return nil, fmt.Errorf("-clients: %q: want clients/connections, the first a multiple of the second", text)
		}
		l := load{op: kind, clients: clients, conns: conns, keys: o.keys, rate: o.rate,
			warmUp: o.warmUp, measure: o.measure}
		workloads = append(workloads, callsLoad{l, o.client, o.cond})
	}
	return workloads, nil
}

// scaled returns n, or a hundredth of it with -short.
func (o options) scaled(n int) int {
	if o.short {
		return max(n/100, 1)
	}
	return n
}

// settleTime returns how long a server idles before its memory is read. Earlier, the amount of
// garbage is random, and large values have not moved to disk yet.
func (o options) settleTime() time.Duration {
	if o.short {
		return 0
	}
	return 10 * time.Second
}

// parsePositiveInts parses a flag's comma-separated list of positive numbers.
func parsePositiveInts(flag, list string) (values []int, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%s: %q is not a positive number", flag, text)
		}
		values = append(values, n)
	}
	return values, nil
}
