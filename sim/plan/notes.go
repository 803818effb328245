package plan

// Notes records a run's choices, for a plan. A nil *Notes means that the run is not recorded.
type Notes struct {
	events       []*Event
	partRequests map[string][]Event
}

// Note records an event, which may gain choices later. It does nothing if n is nil.
func (n *Notes) Note(e *Event) {
	if n != nil {
		n.events = append(n.events, e)
	}
}

// InPlaceOf records a request that a part (sim.Part) sends by itself. The shrinker can replace the
// part with these requests: see Plan.Spare.
func (n *Notes) InPlaceOf(part string, e *Event) {
	if n.partRequests == nil {
		n.partRequests = map[string][]Event{}
	}
	n.partRequests[part] = append(n.partRequests[part], *e)
}

// Plan returns the recorded events as a plan with the given fields and parts.
func (n *Notes) Plan(set, with []string) *Plan {
	p := &Plan{Set: set, With: with, Spare: n.partRequests}
	for _, e := range n.events {
		p.Events = append(p.Events, *e)
	}
	p.Sort()
	return p
}
