package main

import (
	"go/types"
	"regexp"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"
)

// versionConstants may grow. All other constants keep their values.
var versionConstants = strings.Fields(`netio/build.Version node.ClusterVersion node/call.Version
	node/call.StorageVersion node/links.Protocol statemachine/format.Newest statemachine/format.Log
	statemachine/format.Reach statemachine/format.Snapshot statemachine/format.Timeline
	statemachine/format.Values statemachine/format.Archive statemachine/format.Wire`)

// list returns the facts with a prefix that are worth recording, sorted.
func (a *api) list(prefix string) (facts []string) {
	for fact, record := range a.facts {
		if record && strings.HasPrefix(fact, prefix) {
			facts = append(facts, fact)
		}
	}
	slices.Sort(facts)
	return facts
}

var typeReference = regexp.MustCompile(`@[\w/-]+\.\w+`)

// inTodaysNames rewrites a recorded fact, as a type may have moved behind an alias since.
func (a *api) inTodaysNames(fact string) string {
	return typeReference.ReplaceAllStringFunc(fact, func(name string) string {
		if t, ok := a.types[name].(*types.Named); ok {
			return a.nameOf(t)
		}
		return name
	})
}

// broken returns the recorded facts that no longer hold.
func (a *api) broken(recorded []string) (facts []string) {
	for _, fact := range recorded {
		if current := a.inTodaysNames(fact); !a.holds(current) && !a.hasGrown(current) {
			facts = append(facts, fact)
		}
	}
	return facts
}

// unrecorded returns the facts that are new.
func (a *api) unrecorded(recorded []string) []string {
	known := map[string]bool{}
	for _, fact := range recorded {
		known[a.inTodaysNames(fact)] = true
	}
	return slices.DeleteFunc(a.list(""), func(fact string) bool { return known[fact] })
}

// hasGrown reports whether the fact is about a version constant that is higher now.
func (a *api) hasGrown(fact string) bool {
	name, _, _ := strings.Cut(fact, " ")
	if !slices.Contains(versionConstants, name) {
		return false
	}
	declaration, _, _ := strings.Cut(fact, "=")
	version := func(fact string) *semver.Version {
		_, value, _ := strings.Cut(fact, " = ")
		if !strings.Contains(value, ".") {
			value += ".0.0"
		}
		return semver.New(strings.Trim(value, `"`))
	}
	now := a.list(declaration + "=")
	return len(now) == 1 && version(fact).LessThan(*version(now[0]))
}
