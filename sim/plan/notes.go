package plan

// Notes are what a run notes of its choices, for a plan. Nil: nobody wants to know.
type Notes struct {
	events []*Event
	spare  map[string][]Event
}

// Note takes an event into the plan. It may get further choices later.
func (n *Notes) Note(e *Event) {
	if n != nil {
		n.events = append(n.events, e)
	}
}

// InPlaceOf notes a request that a part makes by itself.
func (n *Notes) InPlaceOf(part string, e *Event) {
	if n.spare == nil {
		n.spare = map[string][]Event{}
	}
	n.spare[part] = append(n.spare[part], *e)
}

// Plan is what was noted, in a run with these fields and parts.
func (n *Notes) Plan(set, with []string) *Plan {
	p := &Plan{Set: set, With: with, Spare: n.spare}
	for _, e := range n.events {
		p.Events = append(p.Events, *e)
	}
	p.Sort()
	return p
}
