package main

import (
	"fmt"
	"slices"
)

// The contenders. The baseline is another build of detcd, to tell what a change of it is worth.
const (
	nameDetcd    = "detcd"
	nameBaseline = "baseline"
	nameEtcd     = "etcd"
	// nameMixed is detcd with one member of another build, as during a rolling upgrade.
	nameMixed = "mixed"
	// These two are detcd, for backupsLoad.
	nameBackups   = "backups on"
	nameNoBackups = "backups off"
	// These two are the source of shadowLoad.
	nameShadowed = "shadowed"
	nameWatched  = "watched"
)

// noEtcd in place of etcd's binary says that the run goes without stock etcd.
const noEtcd = "none"

// contender is a server that the loads are put on.
type contender struct{ name, binary string }

// contenders are those of this run, in the order of their lines.
func (o options) contenders() []contender {
	all := []contender{{nameDetcd, o.detcd}}
	if o.mixed.binary != "" {
		all = append(all, contender{nameMixed, o.detcd})
	}
	if o.baseline != "" {
		all = append(all, contender{nameBaseline, o.baseline})
	}
	if o.etcd != noEtcd {
		all = append(all, contender{nameEtcd, o.etcd})
	}
	return all
}

// contendersFor are those of one job.
func (o options) contendersFor(j job) []contender {
	if _, ok := j.workload.(backupsLoad); ok {
		return []contender{{nameBackups, o.detcd}, {nameNoBackups, o.detcd}}
	}
	if _, ok := j.workload.(shadowLoad); ok {
		source := o.etcd
		if source == noEtcd {
			source = o.detcd
		}
		return []contender{{nameShadowed, source}, {nameWatched, source}}
	}
	return slices.DeleteFunc(o.contenders(), func(c contender) bool {
		return c.name == nameEtcd && j.withoutEtcd
	})
}

// reference is a contender that others are compared with.
type reference struct {
	name     string
	compared []string // whose figures are set beside its own
	// paired: the ratio is the median of those of each round, with the least and the greatest of them. Two builds of one server differ by
	// less than the machine does from minute to minute; within a round they meet the same.
	paired bool
}

var references = []reference{
	{name: nameEtcd, compared: []string{nameDetcd, nameMixed, nameBaseline}},
	{name: nameBaseline, compared: []string{nameDetcd}, paired: true},
	{name: nameNoBackups, compared: []string{nameBackups}, paired: true},
	{name: nameWatched, compared: []string{nameShadowed}, paired: true},
}

// referencesAmong are those that take part.
func referencesAmong(names []string) (refs []reference) {
	for _, r := range references {
		if slices.Contains(names, r.name) {
			refs = append(refs, r)
		}
	}
	return refs
}

func (r reference) column(figure string) string { return "vs " + r.name + ": " + figure }

// ratio compares the figures of a contender's rounds with the reference's; a round that failed is nil in either. Without any it is empty.
func (r reference) ratio(contender string, rounds, baseRounds []*float64) string {
	if !slices.Contains(r.compared, contender) {
		return ""
	}
	values, baseValues := nonNil(rounds), nonNil(baseRounds)
	if len(values) == 0 || len(baseValues) == 0 {
		return ""
	}
	if !r.paired {
		return formatRatio(median(values), median(baseValues))
	}
	var ratios []float64
	for i := range min(len(rounds), len(baseRounds)) {
		if rounds[i] != nil && baseRounds[i] != nil && *baseRounds[i] != 0 {
			ratios = append(ratios, *rounds[i] / *baseRounds[i])
		}
	}
	if len(ratios) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", median(ratios), slices.Min(ratios), slices.Max(ratios))
}

func nonNil(values []*float64) (out []float64) {
	for _, v := range values {
		if v != nil {
			out = append(out, *v)
		}
	}
	return out
}

// median is the median; of two in the middle, their mean.
func median[T float64 | ~int64](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

func formatRatio(a, b float64) string {
	if b == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", a/b)
}
