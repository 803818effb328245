package world

import (
	"fmt"
	"time"
)

// Obstacles says in words what keeps messages from going from one host to another now. It changes
// nothing.
func (n *Net) Obstacles(from, to *Host) (all []string) {
	note := func(is bool, format string, args ...any) {
		if is {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	if from == to {
		return nil
	}
	l := &n.links[from.index][to.index]
	note(!from.up, "the sender is down")
	note(from.paused, "the sender is held still")
	note(!to.up, "the receiver is down")
	note(to.paused, "the receiver is held still")
	note(l.blocked > 0, "cut")
	note(l.weather.Loss > 0, "%d of 1,000 are lost", l.weather.Loss)
	note(l.weather.Tail > 0, "%d of 1,000 are up to %v late", l.weather.Tail,
		l.weather.DelayTail.Round(time.Millisecond))
	note(l.noise > 0, "%d of 1,000 are damaged", l.noise)
	if n.ways == nil {
		note(from.up && !from.knows(to.id), "the sender does not know the receiver")
		return all
	}
	way := n.ways.Turned(from, to)
	note(way != Open, "the way is %v", way)
	if !from.up || from.station.sends(to.ID()) != nil {
		return all
	}
	p := from.station.find(to.ID())
	note(p == nil, "the sender does not know the receiver")
	if p != nil {
		all = append(all, "no connection")
		for _, url := range p.link.URLs() {
			there := n.ways.leads[url]
			note(there == nil, "%s leads nowhere", url)
			note(there != nil && there != to, "%s leads to another member", url)
		}
	}
	return all
}
