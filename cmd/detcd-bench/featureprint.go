package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

const (
	// targetRatio is the goal for the other server's CPU time over detcd's.
	targetRatio = 2
	// maxGrowth allows for logarithms, processor caches and noise. Quadratic work grows tenfold.
	maxGrowth = 2
)

// featureSample is the measurement of one step on one contender at one size.
type featureSample struct {
	cpu     time.Duration
	units   int
	rss     uint64 // the peak, of all processes
	digest  uint64 // of the results
	elapsed time.Duration
}

// perUnit is never 0, so that ratios exist.
func (s featureSample) perUnit() float64 {
	return float64(max(s.cpu, 1)) / float64(max(s.units, 1))
}

// featureSamples has detcd's sample, and then the other server's if that has the feature.
type featureSamples []featureSample

// ratio returns the other server's CPU time over detcd's, or +Inf if there is no other.
func (s featureSamples) ratio() float64 {
	if len(s) < 2 {
		return math.Inf(1)
	}
	return s[1].perUnit() / s[0].perUnit()
}

// cells returns the ratio and both CPU times.
func (s featureSamples) cells() []string {
	cpu := func(i int) string { return formatDuration(time.Duration(math.Ceil(s[i].perUnit()))) }
	if len(s) < 2 {
		return []string{"-", cpu(0), "-"}
	}
	return []string{fmt.Sprintf("%.2f", s.ratio()), cpu(0), cpu(1)}
}

// featureRow is a step's result at both sizes.
type featureRow struct {
	name, unit   string
	uncounted    bool
	usual, large featureSamples
}

func (r featureRow) worstRatio() float64 { return min(r.usual.ratio(), r.large.ratio()) }

// growth is 1 if detcd's CPU time is proportional to the job.
func (r featureRow) growth() float64 { return r.large[0].perUnit() / r.usual[0].perUnit() }

func (r featureRow) differs() bool {
	differ := func(s featureSamples) bool { return s[0].digest != s[len(s)-1].digest }
	return differ(r.usual) || differ(r.large)
}

func (r featureRow) progress() string {
	var elapsed time.Duration
	for _, s := range slices.Concat(r.usual, r.large) {
		elapsed += s.elapsed
	}
	return fmt.Sprintf("%s: ratios %s and %s, in %.1f s",
		r.name, r.usual.cells()[0], r.large.cells()[0], elapsed.Seconds())
}

func (r featureRow) cells() []string {
	var memory, notes []string
	for _, s := range r.large {
		memory = append(memory, fmt.Sprint(s.rss>>20))
	}
	if r.differs() {
		notes = append(notes, "RESULTS DIFFER")
	}
	if r.growth() > maxGrowth {
		notes = append(notes, "OUTGROWS ITS JOB")
	}
	if r.uncounted {
		notes = append(notes, "not counted")
	}
	return slices.Concat([]string{r.name, r.unit}, r.usual.cells(), r.large.cells(), []string{
		fmt.Sprintf("%.1f", r.growth()), strings.Join(memory, "/"), strings.Join(notes, ", "),
	})
}

// writeFeatures prints the rows, worst first, and their summary.
func writeFeatures(w io.Writer, rows []featureRow, contenders []contender) {
	other := nameEtcd
	if len(contenders) > 1 {
		other = contenders[1].name
	}
	slices.SortStableFunc(rows, func(a, b featureRow) int {
		return cmp.Compare(a.worstRatio(), b.worstRatio())
	})
	var lines [][]string
	for _, r := range rows {
		lines = append(lines, r.cells())
	}
	writeTables(w, []table{{
		title: fmt.Sprintf("CPU time, at the usual size and at %d times that. "+
			"A ratio is %s's over detcd's.", largeFactor, other),
		columns: []string{"row", "per", "ratio", nameDetcd, other, "large: ratio", nameDetcd, other,
			"growth", "peak MiB", ""},
		groups: [][][]string{lines},
	}})
	fmt.Fprint(w, "\n", featureSummary(rows))
}

// featureSummary judges each row by the worse of its two sizes.
func featureSummary(rows []featureRow) string {
	var counted, slower, reached, outgrowing int
	for _, r := range rows {
		if r.growth() > maxGrowth {
			outgrowing++
		}
		if r.uncounted || len(r.usual) < 2 {
			continue
		}
		counted++
		switch ratio := r.worstRatio(); {
		case ratio < 1:
			slower++
		case ratio >= targetRatio:
			reached++
		}
	}
	return fmt.Sprintf("Rows: %d. Counted: %d. Below 1x at either size: %d. "+
		"At %dx at both: %d (%d%%). Outgrowing their job: %d.\n",
		len(rows), counted, slower, targetRatio, reached, 100*reached/max(counted, 1), outgrowing)
}
