package setup

import (
	"cmp"
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/world/prng"
)

// notScaled are the numbers in the options of members that seeds need not draw, or not from production's value down to a small one, and why.
var notScaled = map[string]string{
	"Node.ID":                   "a name",
	"Node.ClusterID":            "a name",
	"Node.RunID":                "a name",
	"Node.BootstrapDelay":       "package boot sets it, as in scenario/firstmember.go",
	"Node.KnownFormat":          "what a build reads: mixed.go draws it",
	"Node.QuotaBytes":           "the quota, if limits.go draws one",
	"Node.AlarmQuota":           "the quota, or none: operator.go draws both",
	"Node.ExtraOpenFiles":       "zero is the tightest bound",
	"Limits.MinLeaseTTL":        "it follows from the election timeout",
	"Limits.StreamKeys":         "etcd's ten are few already",
	"Limits.MaxLearners":        "production's is one",
	"Node.TickInterval":         "the unit of time: a run counts in ticks",
	"Node.ElectionTicks":        "with less than five, slow disks let no election end",
	"Node.RequestTimeout":       "with less than two seconds, nothing is answered in a storm",
	"Node.SegmentBytes":         "a start reads the last segment to its end: 1 MiB stands for production's 64",
	"Node.CompareInterval":      "an hour stands for never: questions would shift what other runs show",
	"Node.Limits.FirstSequence": "no bound: any number will do",
	"Node.Limits.CompactPause":  "a longer pause than production's is what matters",
	// What a leader drops is tried again an election timeout later, or two. Then a fault-free
	// period has delays.
	"Node.Limits.UncommittedBytes": "it is more than members have waiting",
	// After one tick there may be no answer yet.
	"Node.Limits.ReadRetryTicks":  "two ticks are the least that works, and five are production's",
	"Node.Limits.ChunkRetryTicks": "two ticks are the least that works, and five are production's",
}

// A bound that no seed makes small hides all that happens where it is reached. One that is always small hides what production does.
func TestSetup_EachBoundIsDrawnFromProductionDown(t *testing.T) {
	production := make(map[string]int64)
	defaults, err := core.Config{ID: 1, ClusterID: 1}.WithDefaults()
	if err != nil {
		t.Fatal(err)
	}
	numbers("Node", reflect.ValueOf(defaults), func(name string, v int64) { production[name] = v })
	production["Watch.FragmentBytes"] = 2 << 20 // what the API server gives: the largest request, and half a MiB
	numbers("Limits", reflect.ValueOf(call.DefaultLimits()), func(name string, v int64) { production[name] = v })
	type seen struct {
		least, most int64 // of those that are not zero
		production  bool
	}
	all := make(map[string]*seen)
	var names []string
	note := func(name string, v int64) {
		s := all[name]
		if s == nil {
			s = &seen{}
			all[name], names = s, append(names, name)
		}
		s.production = s.production || v == 0 || v == production[name]
		if v != 0 {
			s.least, s.most = min(cmp.Or(s.least, v), v), max(s.most, v)
		}
	}
	for seed := uint64(1); seed <= 2000; seed++ {
		c := Draw(seed, nil)
		watches := c.Watches.Draw(prng.New(seed, "a"), prng.New(seed, "b"))
		c.Node.ID, c.Node.ClusterID = 1, 1
		if _, err := c.Node.WithDefaults(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		numbers("Node", reflect.ValueOf(c.Node), note)
		numbers("Watch", reflect.ValueOf(watches), note)
		numbers("Limits", reflect.ValueOf(c.Limits), note)
	}
	for _, name := range names {
		s, why := all[name], notScaled[name]
		switch {
		case why != "":
		case s.most == 0:
			t.Errorf("no seed draws %s: see bounds.go", name)
		case !s.production:
			t.Errorf("%s never is as in production, but from %d to %d", name, s.least, s.most)
		case s.least > s.most/8:
			t.Errorf("%s is never small, but from %d to %d", name, s.least, s.most)
		}
	}
	for name := range notScaled {
		if all[name] == nil {
			t.Errorf("there is no %s any more", name)
		}
	}
}

// numbers calls f with each number in a struct and in those within it.
func numbers(name string, v reflect.Value, f func(name string, v int64)) {
	switch {
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			numbers(name+"."+v.Type().Field(i).Name, v.Field(i), f)
		}
	case v.CanInt():
		f(name, v.Int())
	case v.CanUint():
		f(name, int64(v.Uint()))
	}
}
