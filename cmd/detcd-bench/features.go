package main

import (
	"errors"
	"flag"
	"fmt"
	"hash/crc64"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// opFeatures measures the CPU time of every feature. A scenario is a list of steps on one cluster,
// and each named step is a row. featurerun.go measures them, and featureprint.go ranks them.
const opFeatures = "features"

// featureOptions are the flags of -ops=features.
type featureOptions struct {
	rows string
	seed uint64
}

func (o *featureOptions) register(f *flag.FlagSet) {
	f.StringVar(&o.rows, "rows", "", "features: only the rows that match this regular expression")
	f.Uint64Var(&o.seed, "seed", 0, "features: seed of sizes, keys and values (default: a new one)")
}

// scenario describes a cluster, and the steps that run on it in order.
type scenario struct {
	name string
	// size is the usual number of keys, watchers or the like, and valueBytes the least size of a
	// value, or 0 for small ones. draw varies both.
	size, valueBytes int
	random           bool // the values are incompressible
	keyPadding       int  // lengthens the keys' common prefix
	threeMembers     bool
	tls              bool
	embedded         bool     // the server is programEmbedded
	flags            string   // for the servers; $DIR is the cluster's directory
	programs         []string // that the steps run
	steps            []step
}

// step is a row, or without a name the setup for later rows.
type step struct {
	name string
	// run does the work, and returns its amount in units. The unit is what the job is proportional
	// to, so the CPU time per unit must not grow with the scenario's size.
	run  func(*session) int
	unit string
	// once marks a step that changes the state. It cannot be repeated, and later steps need it.
	once bool
	// toolOnly leaves out the servers' CPU time.
	toolOnly bool
	// uncounted rows are not in the summary: both sides spend their time in the same libraries.
	uncounted bool
	detcdOnly bool
}

// The units of steps.
const (
	perCall    = "call"
	perKey     = "key"
	perEvent   = "event"
	perOp      = "op"
	perWatcher = "watcher"
	perLease   = "lease"
)

func reading(name, unit string, run func(*session) int) step {
	return step{name: name, unit: unit, run: run}
}

func writing(name, unit string, run func(*session) int) step {
	return step{name: name, unit: unit, run: run, once: true}
}

func setup(run func(*session)) step {
	return writing("", "", func(s *session) int {
		run(s)
		return 0
	})
}

func uncounted(st step) step {
	st.uncounted = true
	return st
}

func onThreeMembers(sc scenario) scenario {
	sc.name += ", 3 members"
	sc.threeMembers = true
	return sc
}

// allScenarios begins with those that wait longest for deferred work, which shortens a run.
func allScenarios() []scenario {
	return slices.Concat(
		[]scenario{watchScenario(), keysScenario(), txnScenario()},
		authScenarios(), []scenario{leaseScenario(), onThreeMembers(leaseScenario())},
		valueScenarios(),
		[]scenario{
			lockScenario(), onThreeMembers(lockScenario()),
			deleteScenario(), jsonScenario(), toolsScenario(), embedScenario(), hotKeyScenario(),
			longKeysScenario(), maintenanceScenario(), proxyScenario(), httpScenario(),
		})
}

func (sc scenario) rowName(st step) string { return sc.name + ": " + st.name }

// selectScenarios returns the scenarios that have a row of -rows. Their other steps become setup
// or are dropped, so that a row sees the same state in any selection.
func (o options) selectScenarios() (selected []scenario, _ error) {
	pattern, err := regexp.Compile(o.features.rows)
	if err != nil {
		return nil, fmt.Errorf("-rows: %w", err)
	}
	for _, sc := range allScenarios() {
		var steps []step
		end := 0
		for _, st := range sc.steps {
			switch {
			case st.name != "" && pattern.MatchString(sc.rowName(st)):
				steps = append(steps, st)
				end = len(steps)
			case st.once:
				st.name = ""
				steps = append(steps, st)
			}
		}
		if end > 0 {
			sc.steps = steps[:end]
			selected = append(selected, sc)
		}
	}
	if len(selected) == 0 {
		return nil, errors.New("-rows matches no row; names have the form `keys: sort by value`")
	}
	return selected, nil
}

// shape is what a seed decides about a scenario.
type shape struct {
	n       int // the scenario's size
	callers int // concurrent ones
	page    int // the limit of a paginated list
	prefix  string
	values  valueSpec
}

// draw returns a scenario's shape. Each scenario has its own random stream, so -rows changes none.
func (sc scenario) draw(seed uint64) shape {
	rng := rand.New(rand.NewPCG(seed, crc64.Checksum([]byte(sc.name), crc64.MakeTable(crc64.ISO))))
	sh := shape{
		n:       sc.size*4/5 + rng.IntN(sc.size*2/5+1),
		callers: 12 + rng.IntN(13),
		page:    250 + rng.IntN(500),
		prefix: fmt.Sprintf("/registry/%s%s/", strings.Repeat("nested/", sc.keyPadding/7),
			randomHex(rng, 4+rng.IntN(24))),
		values: valueSpec{bytes: 150 + rng.IntN(300), random: sc.random, seed: rng.Uint64()},
	}
	if sc.valueBytes > 0 {
		sh.values.bytes = sc.valueBytes + rng.IntN(sc.valueBytes/16)
	}
	return sh
}

func (sh shape) String() string {
	return fmt.Sprintf("size %d, values of %d B, keys of about %d B, %d callers, pages of %d",
		sh.n, sh.values.bytes, len(sh.key(0)), sh.callers, sh.page)
}

// key returns key i. Keys are scattered over 256 directories, and none is a prefix of another.
func (sh shape) key(i int) []byte {
	x := (uint64(i) + sh.values.seed) * scatteringFactor
	return fmt.Appendf(nil, "%s%02x/%s-%014x", sh.prefix, x>>56, kubeApps[i%len(kubeApps)], x<<8>>8)
}

func (sh shape) value(i, version int) []byte { return sh.values.source().at(i, version) }
