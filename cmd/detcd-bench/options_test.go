package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// jobsOf are the jobs of a command line.
func jobsOf(line string) ([]job, error) {
	o, err := parse(strings.Fields(line))
	switch {
	case err != nil:
		return nil, err
	case o.report != "":
		return pageJobs(o)
	}
	return o.jobs()
}

func TestJobs_OfFlags(t *testing.T) {
	jobs, err := jobsOf("-ops=lrange,failover,nosync,store -members=1,3 -clients=4/2 -store-keys=7 -rounds=2")
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, j := range jobs {
		got += fmt.Sprintln(j.members, j.workload.label())
	}
	if want := `1 range (linearizable), 256 B, 4 raw clients/2 connections
3 range (linearizable), 256 B, 4 raw clients/2 connections
3 leader killed, 3 times
3 leader stopped (SIGSTOP), 10 times
1 5000 transactions of 1500 bytes, no fsync
1 7 keys of 256 bytes
`; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestJobs_BadFlagsAreNamed(t *testing.T) {
	for _, line := range []string{
		"-ops=get", "-members=0", "-members=1 -ops=failover", "-clients=3/2", "-client=x", "-rounds=0",
		"-watchers=5", "-watch-ahead=0", "-lease-streams=0", "-lease-pipeline=1001", "-store-keys=3,x",
		"-tls", "-fsync-delay=-1s", "-members=2 -ops=slowdisk",
		"-gray-faults=x -ops=gray", "-gray-clients=x -ops=gray", "-gray-parallel=0", "-ops=put,gray",
		"-gray-loads=x -ops=gray", "-gray-loads=light -ops=gray -gray-faults=overload",
		"-gray-runs=4", "-gray-measure=5s",
		"-members=5 -ops=gray", "-mixed-member=3", "-report=../.. -ops=gray -gray-faults=none",
		"-rows=( -ops=features", "-rows=nowhere -ops=features", "-baseline=x -ops=features",
		"-tables=calls", "-tables=x -report=../..", "-ops=put,features",
		"-report=../.. -ops=put", "-report=../.. -etcd=none", "-report=../.. -detcd=another",
	} {
		flag, _, _ := strings.Cut(line, "=")
		if _, err := jobsOf(line); err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("%s: error %v", line, err)
		}
	}
}

func TestJobs_OfTheREADME(t *testing.T) {
	page, err := os.ReadFile("README.md")
	commands := regexp.MustCompile(`BENCHFLAGS=("[^"]*"|[-=\w]*)`).FindAllSubmatch(page, -1)
	if len(commands) == 0 {
		t.Fatal("the page has no commands:", err)
	}
	for _, command := range commands {
		if _, err := jobsOf(strings.Trim(string(command[1]), `"`)); err != nil {
			t.Errorf("%s runs nothing: %v", command[0], err)
		}
	}
}
