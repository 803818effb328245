package main

import (
	"slices"
	"testing"
)

func TestShadow_OneSourceIsComparedWithItself(t *testing.T) {
	jobs, err := jobsOf("-ops=shadow -clients=4/2")
	if err != nil || len(jobs) != 1 {
		t.Fatalf("%v, error %v", jobs, err)
	}
	for etcd, source := range map[string]string{"e": "e", noEtcd: "d"} {
		var outs []outcome
		for i, c := range (options{detcd: "d", etcd: etcd}).contendersFor(jobs[0]) {
			if c.binary != source {
				t.Errorf("%v takes part", c)
			}
			round := []figure{countFigure("requests/s", float64(90+10*i), "requests/s")}
			outs = append(outs, newOutcome(3, jobs[0].workload, c.name, [][]figure{round}, ""))
		}
		line := workloadTable(outs).groups[0][0]
		if !slices.Contains(line, nameShadowed) || !slices.Contains(line, "0.90 (0.90-0.90)") {
			t.Errorf("the first line is %q", line)
		}
	}
}
