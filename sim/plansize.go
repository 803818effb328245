package sim

import (
	"fmt"
	"slices"
	"strings"
)

// isSmall says whether a person sees at once what the plan does.
func (p *Plan) isSmall() bool {
	c, err := p.setup()
	requests, faults := p.count()
	return err == nil && c.Members <= 3 && requests <= 6 && faults <= 3 && len(p.parts(asks)) == 0
}

// count counts the requests of clients and the faults.
func (p *Plan) count() (requests, faults int) {
	for _, e := range p.Events {
		if e.What == clientEvent {
			requests++
		}
	}
	return requests, len(p.Events) - requests + len(p.parts(strikes))
}

// parts names those of a kind that the plan has.
func (p *Plan) parts(kind partKind) (names []string) {
	for _, q := range allParts() {
		if q.kind == kind && slices.Contains(p.With, q.name) {
			names = append(names, q.name)
		}
	}
	return names
}

// Size is how large a plan is: the members, the requests of clients and the faults that it has, and
// the parts that make further requests. The write and the read by which every run finds out that a
// member has recovered do not count.
func (p *Plan) Size() string {
	c, err := p.setup()
	if err != nil {
		return err.Error()
	}
	requests, faults := p.count()
	text := fmt.Sprintf("%d members, %d requests, %d faults", c.Members, requests, faults)
	if others := p.parts(asks); len(others) > 0 {
		text += ", with " + strings.Join(others, ", ")
	}
	return text
}
