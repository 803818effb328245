package plan

// Notes records a run's choices, for a plan.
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

// InPlaceOf records a request that a part sends by itself.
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
