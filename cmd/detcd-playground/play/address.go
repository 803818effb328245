package play

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/plan"
)

// Address is the fragment of a playground URL, encoded as a query:
//
//	#scene=election&plan=set+Seed+7%0A5s+type+hand+fault+crash+m1&t=6.5&end
//
// The plan sets the seed and the number of members, and has the user's actions. Moment is the time
// t, up to which the run is played.
type Address struct {
	Scene  *Scene
	Plan   *plan.Plan
	Moment time.Duration
}

// linkEnd ends every link. Without it, most prefixes of a link would be valid, and another run.
const linkEnd = "&end"

var errIncompleteLink = errors.New(
	"this link is incomplete: copy it again, up to and including " + linkEnd)

var errUnsupportedPlan = errors.New(
	"a playground plan can set only Seed and Members: run others with detcd-sim -plan")

// ReadPlan parses a plan that the playground can run. sim.ReadPlan would link every scenario into
// the page, only to know their names.
func ReadPlan(text string) (*plan.Plan, error) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "with ") {
			return nil, errUnsupportedPlan
		}
	}
	var known plan.Names
	for _, f := range fault.Rates() {
		known.Faults = append(known.Faults, f.Name)
	}
	p, err := plan.Read(strings.NewReader(text), known)
	if err != nil {
		return nil, err
	}
	for _, line := range p.Set {
		if !strings.HasPrefix(line, "Seed ") && !strings.HasPrefix(line, "Members ") {
			return nil, errUnsupportedPlan
		}
	}
	return p, nil
}

// ReadAddress parses a link, whole or from its "#" on. It also takes a query that is written by
// hand, without the "#" and linkEnd.
func ReadAddress(text string) (a Address, err error) {
	if _, fragment, isLink := strings.Cut(text, "#"); isLink {
		if !strings.HasSuffix(fragment, linkEnd) {
			return a, errIncompleteLink
		}
		text = fragment
	}
	query, err := url.ParseQuery(strings.TrimSuffix(text, linkEnd))
	if err != nil {
		return a, fmt.Errorf("invalid URL; copy it again: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains([]string{"scene", "without", "plan", "t"}, name) {
			return a, fmt.Errorf("unknown parameter %q: copy the whole link, or use scene, plan and t",
				name)
		}
	}
	a.Scene, err = SceneNamed(cmp.Or(query.Get("scene"), Opening))
	if err != nil {
		return a, err
	}
	if query.Has("without") {
		return a, fmt.Errorf("this URL shows a recording of a buggy build: apply %v from sim/mutants, "+
			"and remove `without` from the URL", a.Scene.Without)
	}
	a.Moment, err = time.ParseDuration(cmp.Or(query.Get("t"), "0") + "s")
	if err != nil || a.Moment < 0 {
		return a, fmt.Errorf("invalid time t=%s: use seconds since the start of the run", query.Get("t"))
	}
	a.Plan, err = ReadPlan(query.Get("plan"))
	if err != nil {
		return a, err
	}
	return a, nil
}
