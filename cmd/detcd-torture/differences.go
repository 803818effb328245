package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// knownDifferences are the errors that only detcd may return under the fault-free load. Each quotes
// its line in docs/differences.md.
var knownDifferences = []struct{ kind, line string }{
	{"ResourceExhausted: detcd: this member is short of memory", "When memory is short"},
	{"Unavailable: detcd: this member has no memory for another stream", "When memory is short"},
	{"Unknown: a watch is canceled: detcd: the events of revision",
		"Over JSON, websockets or gzip"},
}

// checkErrorKinds reports the error kinds that only detcd returned. It passes if etcdKinds is nil.
func checkErrorKinds(kinds, etcdKinds map[string]int) error {
	var unexpected []string
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		known := etcdKinds == nil || etcdKinds[kind] > 0
		for _, d := range knownDifferences {
			known = known || strings.HasPrefix(kind, d.kind)
		}
		if !known {
			unexpected = append(unexpected, fmt.Sprintf("%6d times: %s", kinds[kind], kind))
		}
	}
	if len(unexpected) > 0 {
		return fmt.Errorf(
			"under the fault-free load, clients got errors that etcd did not return:\n%s",
			strings.Join(unexpected, "\n"))
	}
	return nil
}
