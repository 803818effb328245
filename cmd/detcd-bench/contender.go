package main

import (
	"fmt"
	"slices"
)

// Names of the contenders. The baseline is another build of detcd, to measure a change.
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

// noEtcd is the value of -etcd that skips stock etcd.
const noEtcd = "none"

// contender is a server under test.
type contender struct{ name, binary string }

// contenders returns the contenders of this run, in table order.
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

// contendersFor returns the contenders of one job.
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
	compared []string // the contenders that are compared with it
	// paired shows the median, minimum and maximum of the per-round ratios. Two builds of one
	// server differ by less than the machine varies between rounds.
	paired bool
}

var references = []reference{
	{name: nameEtcd, compared: []string{nameDetcd, nameMixed, nameBaseline}},
	{name: nameBaseline, compared: []string{nameDetcd}, paired: true},
	{name: nameNoBackups, compared: []string{nameBackups}, paired: true},
	{name: nameWatched, compared: []string{nameShadowed}, paired: true},
}

// referencesAmong returns the references that are in names.
func referencesAmong(names []string) (refs []reference) {
	for _, r := range references {
		if slices.Contains(names, r.name) {
			refs = append(refs, r)
		}
	}
	return refs
}

func (r reference) column(figure string) string { return "vs " + r.name + ": " + figure }

// ratio formats the ratio of a contender's values to the reference's. A failed round is nil. The
// result is empty if either has no values.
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

// median returns the median of values.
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
