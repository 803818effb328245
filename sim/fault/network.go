package fault

import (
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// cut is a direction between two members that is cut.
type cut struct{ from, to *cluster.Seat }

func (c cut) String() string { return c.from.Name + ">" + c.to.Name }

// partitions cuts links between members: one member off, a minority from the rest, or single directions.
func partitions(r *Injector, f *strike) bool {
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
		r.Effects.Cut(c.from.Host, c.to.Host).For(d)
	}
	if scattered {
		r.Story.Highlight("partial partition for %v: %s cannot reach %s (links cut: %d)",
			d, cuts[0].from.Name, cuts[0].to.Name, len(cuts))
	} else {
		r.highlightPartition(side, oneWay, reversed, d)
	}
	r.Story.Say("links are cut for %v: %v", d, cuts)
	return true
}

// highlightPartition names the two sides, without members that have left the cluster.
func (r *Injector) highlightPartition(side []bool, oneWay, reversed bool, d time.Duration) {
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

func (r *Injector) isolate(s *cluster.Seat, d time.Duration) {
	r.Story.Highlight("%s is isolated for %v", s.Name, d)
	r.Counts.Partitions++
	r.Effects.Isolate(s.Host).For(d)
}

// eachLink calls hit for all links, or for a share of them.
func (f *strike) eachLink(all bool, permille int, hit func(from, to *world.Host)) {
	for _, a := range f.run.Seats {
		for _, b := range f.run.Seats {
			if a != b && (all || f.yes("link."+a.Name+"."+b.Name, permille)) {
				hit(a.Host, b.Host)
			}
		}
	}
}

// storms gives some links, or all, foul weather: messages lost, repeated, late and out of order.
func storms(r *Injector, f *strike) bool {
	foul := world.Weather{Loss: f.below("loss", 400), Repeat: f.below("repeat", 400), Reorder: f.below("reorder", 1000), Tail: f.below("tail", 300),
		DelayLeast: f.time("delay", 0, 20*time.Millisecond), DelayTail: f.time("late", 0, 5*time.Second), BulkBytesPerSecond: 1 << 20}
	foul.DelayMost = foul.DelayLeast + f.time("more", 0, 100*time.Millisecond)
	d := f.duration()
	everywhere := f.yes("everywhere", 500)
	r.Story.Highlight("%s links drop %d%% and duplicate %d%% of messages for %v",
		allOrSome(everywhere), foul.Loss/10, foul.Repeat/10, d)
	r.Story.Say("they reorder %d%%, and delay %d%% by up to %v",
		foul.Reorder/10, foul.Tail/10, foul.DelayTail)
	f.eachLink(everywhere, 400, func(a, b *world.Host) { r.Effects.Degrade(a, b, foul).For(d) })
	return true
}

func allOrSome(all bool) string {
	if all {
		return "all"
	}
	return "some"
}

// noises have bits flip in messages between members, on some links or on all. What arrives is what was sent, or does not arrive: whatever a member makes of a damaged
// message would break another promise.
func noises(r *Injector, f *strike) bool {
	permille, d, everywhere := 1+f.below("more", 100), f.duration(), f.yes("everywhere", 500)
	r.Story.Highlight("bit flips in %.1f%% of messages on %s links for %v",
		float64(permille)/10, allOrSome(everywhere), d)
	f.eachLink(everywhere, 300, func(a, b *world.Host) { r.Effects.Corrupt(a, b, permille).For(d) })
	return true
}

// limps make members slow at one thing only: at the work of one lane, or in the messages of one class, or of all, that one of them sends to another.
func limps(r *Injector, f *strike) bool {
	s, to := f.victim("who"), f.anybody("to")
	disk, lane, percent := f.yes("disk", 500), f.below("lane", len(cluster.Lanes)), int(f.between("percent", 1_000, 200_000))
	d, late := f.duration(), f.time("late", 20*time.Millisecond, 3*time.Second)
	one, class := f.yes("one", 700), port.Class(f.below("class", int(port.Bulk)+1))
	if s == nil || !disk && s == to {
		return false
	}
	if disk {
		r.Story.Highlight("%s's %s I/O is %dx slower for %v",
			s.Name, laneName(lane), percent/100, d)
		r.Effects.SlowLane(s.Host, lane, percent).For(d)
	} else {
		r.Story.Highlight("%s messages from %s to %s are delayed by %v for %v",
			allOrSome(!one), s.Name, to.Name, late, d)
		if one {
			r.Story.Say("only messages of class %d are delayed", class)
		}
		for c := port.Urgent; c <= port.Bulk; c++ {
			if c == class || !one {
				r.Effects.Delay(s.Host, to.Host, c, late).For(d)
			}
		}
	}
	return true
}

// troublesBucket has the bucket for backups be away, full or slow, lose answers and deliver late.
func troublesBucket(r *Injector, f *strike) bool {
	t := world.BucketTrouble{Away: f.yes("away", 250), Full: f.yes("full", 150)}
	if f.yes("loses", 500) {
		t.LostAnswers, t.Late = int(f.between("answers", 200, 1000)), f.time("late", 0, 10*sec)
	}
	if f.yes("slow", 500) {
		t.Slow = f.time("slower", 100*ms, 6*sec)
	}
	d := f.duration()
	if r.Bucket == nil || r.Bucket.Trouble != (world.BucketTrouble{}) {
		return false
	}
	r.Story.Highlight("the backup bucket is unreliable for %v", d)
	r.Story.Say("bucket faults: %+v", t)
	r.Bucket.Trouble = t
	r.Effects.Global("bucket", func(on bool) {
		if !on {
			r.Bucket.Trouble = world.BucketTrouble{}
		}
	}).For(d)
	return true
}
