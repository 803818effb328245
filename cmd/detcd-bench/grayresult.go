package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// grayVersion invalidates saved results. Increment it after a change of a fault or a client.
const grayVersion = 3

// The keys of grayResult.Checks.
const (
	checkLeader  = "has a leader"
	checkStable  = "leader stays"
	checkRemoval = "removal refused"
	checkDelete  = "delete works"
)

// The keys of grayCell.Lost.
const (
	lostLease = "lease"
	lostBusy  = "busy-watch"
	lostQuiet = "quiet-watch"
)

// grayResult is the result of a trial, as it is saved.
type grayResult struct {
	Cells map[string]grayCell // by client
	// Probes has the outcome of each round, by member and probe.
	Probes [clientHost]map[string]string
	// Terms counts new Raft terms. LeaderChanges is sampled each second, and may miss some.
	// etcd reports a term only once it has applied an entry of it.
	Terms, LeaderChanges int
	Exited               []int           // members that the fault did not stop itself
	Checks               map[string]bool // true is the desired outcome
	// WorstDelay is the latest start of a request. A long one reveals an overloaded machine.
	WorstDelay time.Duration
	CPU        time.Duration // of the members, the clients and the relay
}

// grayCell is the experience of one client.
type grayCell struct {
	All grayCounts
	// These cover the time after graySettle. The latencies include failed requests.
	Settled         grayCounts
	Median, P99     time.Duration
	Polls, PollsDue int

	WatchLag    time.Duration
	WatchErrors int              // errors that reached the application
	Lost        map[string][]int // by kind of stream, the members where the lost ones began
}

type grayCounts struct{ Requests, FailedGets, FailedPuts int }

func (c *grayCounts) add(s *graySample) {
	c.Requests++
	switch {
	case s.ok:
	case s.put:
		c.FailedPuts++
	default:
		c.FailedGets++
	}
}

func (c grayCounts) failed() int { return c.FailedGets + c.FailedPuts }

// figures returns the columns of the table in README.md, which shows clientv3.
func (r grayResult) figures() []figure {
	c := r.Cells[nameClientV3]
	return []figure{
		countFigure("failed", float64(c.All.failed()), ""),
		countFigure("failed after 5 s", float64(c.Settled.failed()), ""),
		timeFigure("median after 5 s", c.Median, ""),
		timeFigure("worst watch lag", c.WatchLag, ""),
		countFigure("elections", float64(r.Terms), ""),
		countFigure("lost leases", float64(len(c.Lost[lostLease])), ""),
	}
}

// resultKey names the directory of a contender's results. It depends on the binary and the settings
// only: a new build never reuses results, and a measured build can become the baseline.
func (o options) resultKey(c contender) (string, error) {
	hash := sha256.New()
	fmt.Fprintln(hash, grayVersion, o.gray.clients, o.serverFlags, o.keys.values.random)
	binaries := []string{c.binary}
	if c.name == nameMixed {
		fmt.Fprintln(hash, o.mixed.member)
		binaries = append(binaries, o.mixed.binary)
	}
	for _, binary := range binaries {
		path, err := exec.LookPath(binary)
		if err != nil {
			return "", err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		hash.Write(content)
	}
	return fmt.Sprintf("%.6x", hash.Sum(nil)), nil
}

// trialName names the files of a row's run, which counts from 1.
func (l grayLoad) trialName(run int) string {
	return fmt.Sprintf("%s-%s-%v-%d", l.fault.name, l.level(), l.measure, run)
}

func (l grayLoad) saveResult(dir string, run int, r grayResult) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, l.trialName(run)+".json"), text, 0o644)
}

// loadResults returns a row's saved runs, up to the first missing one.
func (l grayLoad) loadResults(dir string) (runs []grayResult, _ error) {
	for {
		path := filepath.Join(dir, l.trialName(len(runs)+1)+".json")
		text, err := os.ReadFile(path)
		if os.IsNotExist(err) {
			return runs, nil
		}
		var r grayResult
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		runs = append(runs, r)
	}
}
