package plan

// Notes are what a run notes of its choices, for a plan. Nil: nobody wants to know.
type Notes struct {
	events       []*Event
	partRequests map[string][]Event
}

// Note takes an event into the plan. It may get further choices later.
func (n *Notes) Note(e *Event) {
	if n != nil {
		n.events = append(n.events, e)
	}
}

// InPlaceOf notes a request that a part makes by itself.
func (n *Notes) InPlaceOf(part string, e *Event) {
	if n.partRequests == nil {
		n.partRequests = map[string][]Event{}
	}
	n.partRequests[part] = append(n.partRequests[part], *e)
}

// Plan is what was noted, in a run with these fields and parts.
func (n *Notes) Plan(set, with []string) *Plan {
	p := &Plan{Set: set, With: with, Spare: n.partRequests}
	for _, e := range n.events {
		p.Events = append(p.Events, *e)
	}
	p.Sort()
	return p
}
