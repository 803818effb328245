package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// rowOf has detcd's and etcd's CPU time per unit in µs, at the usual and at the large size.
func rowOf(name string, usual, large []time.Duration) featureRow {
	samples := func(units int, times []time.Duration) (all featureSamples) {
		for _, cpu := range times {
			cpu *= time.Duration(units) * time.Microsecond
			all = append(all, featureSample{cpu: cpu, units: units, rss: 3 << 20})
		}
		return all
	}
	return featureRow{name: name, unit: perKey, usual: samples(7, usual), large: samples(70, large)}
}

func TestWriteFeatures_WorstFirstWithGrowthAndSummary(t *testing.T) {
	type micros = []time.Duration
	handshake := rowOf("handshake", micros{10, 7}, micros{10, 7})
	handshake.uncounted = true
	wrong := rowOf("wrong", micros{10, 90}, micros{10, 90})
	wrong.large[1].digest = 1
	var out strings.Builder
	writeFeatures(&out, []featureRow{
		rowOf("own", micros{10}, micros{20}),
		wrong,
		rowOf("twice", micros{10, 20}, micros{10, 30}),
		rowOf("near", micros{10, 19}, micros{10, 40}),
		handshake,
		rowOf("quadratic", micros{10, 50}, micros{100, 50}),
	}, []contender{{name: nameDetcd}, {name: nameEtcd}})
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	want := []string{
		"quadratic key 5.00 10 µs 50 µs 0.50 100 µs 50 µs 10.0 3/3 OUTGROWS ITS JOB",
		"handshake key 0.70 10 µs 7 µs 0.70 10 µs 7 µs 1.0 3/3 not counted",
		"near key 1.90 10 µs 19 µs 4.00 10 µs 40 µs 1.0 3/3",
		"twice key 2.00 10 µs 20 µs 3.00 10 µs 30 µs 1.0 3/3",
		"wrong key 9.00 10 µs 90 µs 9.00 10 µs 90 µs 1.0 3/3 RESULTS DIFFER",
		"own key - 10 µs - - 20 µs - 2.0 3",
		"",
		"Rows: 6. Counted: 4. Below 1x at either size: 1. At 2x at both: 2 (50%). " +
			"Outgrowing their job: 1.",
	}
	if !slices.Equal(got[3:], want) {
		t.Errorf("got\n%s", out.String())
	}
}

func TestDeferredCPU_CountsLateWorkButNotIdleTime(t *testing.T) {
	for _, c := range []struct {
		seconds []time.Duration // the CPU time of each, in ms
		want    time.Duration
	}{
		{[]time.Duration{11, 9, 10, 14, 12, 11}, 0},
		{[]time.Duration{60, 9, 10, 310, 12, 11}, 50 + 300},
		{[]time.Duration{525, 525, 525, 525}, 4 * 500}, // never idle
	} {
		end := cpuReading{time.Now(), time.Minute}
		var readings []cpuReading
		last := end
		for _, cpu := range c.seconds {
			last = cpuReading{last.at.Add(time.Second), last.cpu + cpu*time.Millisecond}
			readings = append(readings, last)
		}
		got := deferredCPU(end, readings, 0.025).Round(time.Millisecond)
		if got != c.want*time.Millisecond {
			t.Errorf("%d: got %v, want %d ms", c.seconds, got, c.want)
		}
	}
}

func TestSelectScenarios_KeepsEarlierWritesAsSetup(t *testing.T) {
	o := options{features: featureOptions{rows: "^8 KiB values: .*prev_kv"}}
	selected, err := o.selectScenarios()
	if err != nil || len(selected) != 1 {
		t.Fatalf("%d scenarios, %v", len(selected), err)
	}
	var names []string
	for _, st := range selected[0].steps {
		names = append(names, st.name)
	}
	if want := []string{"", "", "", "watch catch-up with prev_kv"}; !slices.Equal(names, want) {
		t.Errorf("got %q", names)
	}
}

func TestDraw_FollowsFromTheSeedAndKeepsValuesAboveTheirSize(t *testing.T) {
	sc := scenario{name: "values", size: 1000, valueBytes: 1025}
	shapes := map[shape]bool{}
	for seed := range uint64(20) {
		sh := sc.draw(seed)
		shapes[sh] = true
		if sh != sc.draw(seed) || sh.values.bytes < 1025 || sh.values.bytes > 1100 {
			t.Errorf("seed %d: %v", seed, sh)
		}
	}
	if len(shapes) != 20 {
		t.Errorf("20 seeds have %d shapes", len(shapes))
	}
}

func TestSession_DigestIgnoresOnlyTheOrderOfResults(t *testing.T) {
	digest := func(results ...string) uint64 {
		s := &session{}
		for _, result := range results {
			key, value, _ := strings.Cut(result, "=")
			s.record(0, []byte(key), []byte(value))
		}
		return s.digest.Load()
	}
	if digest("a=1", "b=2") != digest("b=2", "a=1") {
		t.Error("the order of results matters")
	}
	for _, other := range [][]string{{"a=1"}, {"a=1", "b=3"}, {"a=2", "b=1"}, {"1=a", "b=2"}} {
		if digest(other...) == digest("a=1", "b=2") {
			t.Errorf("%q has the same digest", other)
		}
	}
}

func TestSession_AFailedCallEndsItsStep(t *testing.T) {
	s := &session{}
	s.ctx, s.cancel = context.WithCancelCause(t.Context())
	refused := errors.New("refused")
	err := s.try(func() {
		s.each(2, 10, func(int) { s.must(0, refused) })
		t.Error("the step went on")
	})
	if !errors.Is(err, refused) {
		t.Errorf("error %v", err)
	}
}

// DETCD_BENCH_BINARY names a detcd with its programs beside it, which saves building them.
func TestFeatures_EveryRowRuns(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux")
	}
	o, err := parse([]string{"-ops=features", "-short", "-etcd=none", "-dir=" + t.TempDir(),
		"-detcd=" + os.Getenv("DETCD_BENCH_BINARY")})
	if err := cmp.Or(err, o.build(t.Context())); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := o.runFeatures(t.Context(), &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, sc := range allScenarios() {
		for _, st := range sc.steps {
			if n := strings.Count(out.String(), "\n"+sc.rowName(st)+"  "); st.name != "" && n != 1 {
				t.Errorf("%q is printed %d times", sc.rowName(st), n)
			}
		}
	}
}
