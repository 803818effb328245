package fault

import (
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// cut is a direction between two members that is cut.
type cut struct{ from, to *cluster.Seat }

type partitioner struct {
	*Injector
	cuts [][]cut // partitions that are not mended yet
}

func newPartitions(r *Injector) actions {
	p := &partitioner{Injector: r}
	return actions{strike: p.partitions, mend: p.mendLinks}
}

// partitions cuts links between members: one member off, a minority from the rest, or single directions.
func (r *partitioner) partitions(f *strike) bool {
	if len(r.Seats) < 2 {
		return false
	}
	var cuts []cut
	var side []bool
	oneWay, reversed, scattered := f.yes("one-way", 300), f.yes("reversed", 500), f.yes("scattered", 200)
	lone := f.yes("lone", 500)
	victim := f.victim(nameIf(lone, "who"))
	d := f.duration()
	for _, s := range r.Seats {
		draw := f.yes(nameIf(!lone && !scattered, "side."+s.Name), 500)
		side = append(side, lone && s == victim || !lone && draw)
	}
	for i, a := range r.Seats {
		for j, b := range r.Seats {
			draw := f.yes(nameIf(scattered && i != j, "cut."+a.Name+"."+b.Name), 300)
			split := side[i] && !side[j]
			if reversed {
				split = !side[i] && side[j]
			}
			if i != j && (scattered && draw || !scattered && (split || !oneWay && side[i] != side[j])) {
				cuts = append(cuts, cut{a, b})
			}
		}
	}
	if len(cuts) == 0 {
		return false
	}
	r.Counts.Partitions++
	for _, c := range cuts {
		r.World.Net().Block(c.from.Host, c.to.Host)
	}
	if scattered {
		r.Story.Highlight("partial partition for %v: %s cannot reach %s (links cut: %d)",
			d, cuts[0].from.Name, cuts[0].to.Name, len(cuts))
	} else {
		r.highlight(side, oneWay, reversed, d)
	}
	if r.Story.Telling {
		var names []string
		for _, c := range cuts {
			names = append(names, c.from.Name+">"+c.to.Name)
		}
		r.Story.Say("links are cut for %v: %s", d, strings.Join(names, " "))
	}
	r.cuts = append(r.cuts, cuts)
	r.After(d, func() { r.mendCuts(cuts) })
	return true
}

// highlight describes a partition by its two sides, without members that have left the cluster.
func (r *partitioner) highlight(side []bool, oneWay, reversed bool, d time.Duration) {
	var from, to []string
	for i, s := range r.Seats {
		switch {
		case s.Gone:
		case side[i] != reversed:
			from = append(from, s.Name)
		default:
			to = append(to, s.Name)
		}
	}
	if len(from) == 0 || len(to) == 0 {
		return
	}
	format := "partition for %v: %s | %s"
	if oneWay {
		format = "one-way partition for %v: %s cannot reach %s"
	}
	r.Story.Highlight(format, d, strings.Join(from, " "), strings.Join(to, " "))
}

// mendCuts ends a partition, unless that was done before.
func (r *partitioner) mendCuts(cuts []cut) {
	at := slices.IndexFunc(r.cuts, func(open []cut) bool { return &open[0] == &cuts[0] })
	if at < 0 {
		return
	}
	r.cuts = slices.Delete(r.cuts, at, at+1)
	r.Story.Say("links are mended")
	for _, c := range cuts {
		r.World.Net().Unblock(c.from.Host, c.to.Host)
	}
}

// mendLinks ends all partitions.
func (r *partitioner) mendLinks() {
	for len(r.cuts) > 0 {
		r.mendCuts(r.cuts[0])
	}
}
