package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// differences are the errors that detcd may give under the calm load where etcd gives none. Each
// has the words of its line in docs/differences.md.
var differences = []struct{ kind, line string }{
	{"ResourceExhausted: detcd: this member is short of memory", "When memory is short"},
	{"Unavailable: detcd: this member has no memory for another stream", "When memory is short"},
	{"Unknown: a watch is canceled: detcd: the events of revision",
		"Over JSON, websockets or gzip"},
}

// onlyKnown finds the kinds of errors that only detcd gives. Without etcd's there are none.
func onlyKnown(ours, etcds map[string]int) error {
	var strange []string
	for _, kind := range slices.Sorted(maps.Keys(ours)) {
		known := etcds == nil || etcds[kind] > 0
		for _, d := range differences {
			known = known || strings.HasPrefix(kind, d.kind)
		}
		if !known {
			strange = append(strange, fmt.Sprintf("%6d times: %s", ours[kind], kind))
		}
	}
	if len(strange) > 0 {
		return fmt.Errorf("under the calm load, clients were told what etcd has told none:\n%s",
			strings.Join(strange, "\n"))
	}
	return nil
}
