package world

import (
	"fmt"
	"time"
)

// Obstacles describes the conditions that now hinder messages from one host to another. It has no
// side effects.
func (n *Net) Obstacles(from, to *Host) (obstacles []string) {
	note := func(cond bool, format string, args ...any) {
		if cond {
			obstacles = append(obstacles, fmt.Sprintf(format, args...))
		}
	}
	if from == to {
		return nil
	}
	l := &n.links[from.index][to.index]
	note(!from.up, "the sender is down")
	note(from.paused, "the sender is paused")
	note(!to.up, "the receiver is down")
	note(to.paused, "the receiver is paused")
	note(l.blocked > 0, "cut")
	note(l.conditions.Loss > 0, "%d of 1,000 are lost", l.conditions.Loss)
	note(l.conditions.Tail > 0, "%d of 1,000 are up to %v late", l.conditions.Tail,
		l.conditions.DelayTail.Round(time.Millisecond))
	note(l.corruptionRate > 0, "%d of 1,000 are damaged", l.corruptionRate)
	if n.ways == nil {
		note(from.up && !from.knows(to.id), "the sender does not know the receiver")
		return obstacles
	}
	way := n.ways.State(from, to)
	note(way != Open, "dials are %v", way)
	if !from.up || from.transport.sendConn(to.ID()) != nil {
		return obstacles
	}
	p := from.transport.findPeer(to.ID())
	note(p == nil, "the sender does not know the receiver")
	if p != nil {
		obstacles = append(obstacles, "no connection")
		for _, url := range p.link.URLs() {
			host := n.ways.hostByURL[url]
			note(host == nil, "%s has no listener", url)
			note(host != nil && host != to, "%s belongs to another member", url)
		}
	}
	return obstacles
}
