package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// tlsKey matches the top-level keys of a file whose case is ignored. etcd ignores that of all keys,
// but another one, such as Data-Dir, must not begin to apply to a running installation.
var tlsKey = regexp.MustCompile(
	`^((client|peer)-transport-security|tls-(min|max)-version|cipher-suites)$`)

// mergeFolded returns a key's value after another spelling of the key. Sections are merged, with
// their keys in lower case. In sorted order the lower-case spelling is last and wins, as in etcd.
func mergeFolded(earlier, later any) any {
	section, ok := later.(map[any]any)
	if later == nil {
		return earlier
	} else if !ok {
		return later
	}
	merged := map[any]any{}
	if before, ok := earlier.(map[any]any); ok {
		maps.Copy(merged, before)
	}
	byText := func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
	for _, key := range slices.SortedFunc(maps.Keys(section), byText) {
		name := strings.ToLower(fmt.Sprint(key))
		merged[name] = mergeFolded(merged[name], section[key])
	}
	return merged
}

// checkTLSInfo refuses two undocumented sections, which etcd decodes into fields of its struct.
func checkTLSInfo(key string, value any) error {
	fields, _ := value.(map[any]any)
	name := strings.ToLower(key)
	if len(fields) > 0 && (name == "clienttlsinfo" || name == "peertlsinfo") {
		return fmt.Errorf("%s may restrict access in etcd, and detcd cannot read it. Use the keys "+
			"allowed-cn and allowed-hostname of client-transport-security or peer-transport-security. "+
			"For anything else, such as a CRL, replace the whole file by flags", key)
	}
	return nil
}
