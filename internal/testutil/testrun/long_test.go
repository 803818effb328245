package main

import (
	"fmt"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The scan fails if a call is where CI would not find it.
func TestSuite_HasFewFlakyTestsAndFindsAllLongOnes(t *testing.T) {
	suite.DependOnSources(t)
	all, err := scanPackages("../../..")
	if err != nil {
		t.Fatal(err)
	}
	var flaky []string
	long := 0
	for _, p := range all {
		flaky = append(flaky, p.flaky...)
		long += len(p.long[deterministic]) + len(p.long[realTime])
	}
	if len(flaky) > 5 {
		t.Errorf("more than five tests are marked as flaky; fix one: %v", flaky)
	}
	if long == 0 {
		t.Error("no long test was found")
	}
}

func TestScanFile_SortsTestsIntoStages(t *testing.T) {
	const refused = "refused"
	for source, want := range map[string]string{
		"func TestA(t *T) { suite.Timeout() }":                    "map[] []",
		"func TestA(t *T) { suite.Long(t, suite.RealTime) }":      "map[RealTime:[TestA]] []",
		"func FuzzA(f *F) { suite.Long(f, suite.Deterministic) }": "map[Deterministic:[FuzzA]] []",
		"func TestA(t *T) { t.Run(func() { suite.Size(1, 2) }) }": "map[Deterministic:[TestA]] []",
		"func TestA(t *T) { suite.Flaky(t, `why`) }":              "map[] [TestA]",
		"func helper(t *T) { suite.Long(t, suite.RealTime) }":     refused,
		"func Testing(t *T) { suite.Size(1, 2) }":                 refused,
		"func (s S) TestA() { suite.Size(1, 2) }":                 refused,
		"var long = suite.Long":                                   refused,
		"import other " + suitePath:                               refused,
	} {
		p := testPackage{long: map[string][]string{}}
		got := refused
		if p.scanFile("a_test.go", []byte("package p; import "+suitePath+"; "+source)) == nil {
			got = fmt.Sprint(p.long, p.flaky)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}
