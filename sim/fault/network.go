package fault

import (
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// cutLink is one blocked direction between two members.
type cutLink struct{ from, to *cluster.Replica }

func (c cutLink) String() string { return c.from.Name + ">" + c.to.Name }

// injectPartition isolates one member, splits the cluster in two, or cuts random directions.
func injectPartition(in *Injector, f *injection) bool {
	if len(in.Replicas) < 2 {
		return false
	}
	var cuts []cutLink
	var side []bool
	oneWay, reversed, scattered := f.boolean("one-way", 300), f.boolean("reversed", 500), f.boolean("scattered", 200)
	single := f.boolean("lone", 500)
	victim := f.runningMember(nameIf(single, "who"))
	d := f.duration()
	for _, s := range in.Replicas {
		draw := f.boolean(nameIf(!single && !scattered, "side."+s.Name), 500)
		side = append(side, single && s == victim || !single && draw)
	}
	for i, a := range in.Replicas {
		for j, b := range in.Replicas {
			draw := f.boolean(nameIf(scattered && i != j, "cut."+a.Name+"."+b.Name), 300)
			split := side[i] && !side[j]
			if reversed {
				split = !side[i] && side[j]
			}
			if i != j && (scattered && draw || !scattered && (split || !oneWay && side[i] != side[j])) {
				cuts = append(cuts, cutLink{a, b})
			}
		}
	}
	if len(cuts) == 0 {
		return false
	}
	in.Counts.Partitions++
	for _, c := range cuts {
		in.Effects.Cut(c.from.Host, c.to.Host).For(d)
	}
	if scattered {
		in.Story.Highlight("partial partition for %v: %s cannot reach %s (links cut: %d)",
			d, cuts[0].from.Name, cuts[0].to.Name, len(cuts))
	} else {
		in.highlightPartition(side, oneWay, reversed, d)
	}
	in.Story.Say("links are cut for %v: %v", d, cuts)
	return true
}

// highlightPartition names the two sides, without members that have left the cluster.
func (in *Injector) highlightPartition(side []bool, oneWay, reversed bool, d time.Duration) {
	var from, to []string
	for i, s := range in.Replicas {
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
	in.Story.Highlight(format, d, strings.Join(from, " "), strings.Join(to, " "))
}

func (in *Injector) isolate(s *cluster.Replica, d time.Duration) {
	in.Story.Highlight("%s is isolated for %v", s.Name, d)
	in.Counts.Partitions++
	in.Effects.Isolate(s.Host).For(d)
}

// forEachLink calls hit for all links, or for a random share of them.
func (i *injection) forEachLink(all bool, permille int, hit func(from, to *world.Host)) {
	for _, a := range i.injector.Replicas {
		for _, b := range i.injector.Replicas {
			if a != b && (all || i.boolean("link."+a.Name+"."+b.Name, permille)) {
				hit(a.Host, b.Host)
			}
		}
	}
}

// injectLossyLinks makes some or all links drop, duplicate, delay and reorder messages.
func injectLossyLinks(in *Injector, f *injection) bool {
	linkConditions := world.LinkConditions{Loss: f.intn("loss", 400), Repeat: f.intn("repeat", 400), Reorder: f.intn("reorder", 1000), Tail: f.intn("tail", 300),
		MinDelay: f.timeBetween("delay", 0, 20*time.Millisecond), DelayTail: f.timeBetween("late", 0, 5*time.Second), BulkBytesPerSecond: 1 << 20}
	linkConditions.MaxDelay = linkConditions.MinDelay + f.timeBetween("more", 0, 100*time.Millisecond)
	d := f.duration()
	everywhere := f.boolean("everywhere", 500)
	in.Story.Highlight("%s links drop %d%% and duplicate %d%% of messages for %v",
		allOrSome(everywhere), linkConditions.Loss/10, linkConditions.Repeat/10, d)
	in.Story.Say("they reorder %d%%, and delay %d%% by up to %v",
		linkConditions.Reorder/10, linkConditions.Tail/10, linkConditions.DelayTail)
	f.forEachLink(everywhere, 400, func(a, b *world.Host) { in.Effects.Degrade(a, b, linkConditions).For(d) })
	return true
}

func allOrSome(all bool) string {
	if all {
		return "all"
	}
	return "some"
}

// injectMessageCorruption flips bits in peer messages, on some or all links. A member must drop
// such a message: acting on it would violate another invariant.
func injectMessageCorruption(in *Injector, f *injection) bool {
	permille, d, everywhere := 1+f.intn("more", 100), f.duration(), f.boolean("everywhere", 500)
	in.Story.Highlight("bit flips in %.1f%% of messages on %s links for %v",
		float64(permille)/10, allOrSome(everywhere), d)
	f.forEachLink(everywhere, 300, func(a, b *world.Host) { in.Effects.Corrupt(a, b, permille).For(d) })
	return true
}

// injectGrayFailure slows a member in one respect: the I/O of one lane, or its messages to one
// peer, of one class or of all.
func injectGrayFailure(in *Injector, f *injection) bool {
	s, to := f.runningMember("who"), f.anyMember("to")
	disk, lane, percent := f.boolean("disk", 500), f.intn("lane", len(cluster.Lanes)), int(f.between("percent", 1_000, 200_000))
	d, delay := f.duration(), f.timeBetween("late", 20*time.Millisecond, 3*time.Second)
	oneClass, class := f.boolean("one", 700), port.Class(f.intn("class", int(port.Bulk)+1))
	if s == nil || !disk && s == to {
		return false
	}
	if disk {
		in.Story.Highlight("%s's %s I/O is %dx slower for %v",
			s.Name, laneName(lane), percent/100, d)
		in.Effects.SlowLane(s.Host, lane, percent).For(d)
	} else {
		in.Story.Highlight("%s messages from %s to %s are delayed by %v for %v",
			allOrSome(!oneClass), s.Name, to.Name, delay, d)
		if oneClass {
			in.Story.Say("only messages of class %d are delayed", class)
		}
		for c := port.Urgent; c <= port.Bulk; c++ {
			if c == class || !oneClass {
				in.Effects.Delay(s.Host, to.Host, c, delay).For(d)
			}
		}
	}
	return true
}

// BucketEffect names the effect of a fault of the backup bucket.
const BucketEffect = "unreliable bucket"

// injectBucketFault makes the backup bucket unavailable, full or slow, or loses its responses and
// delays its requests.
func injectBucketFault(in *Injector, f *injection) bool {
	t := world.BucketFaults{Away: f.boolean("away", 250), Full: f.boolean("full", 150)}
	if f.boolean("loses", 500) {
		t.LostAnswers, t.Late = int(f.between("answers", 200, 1000)), f.timeBetween("late", 0, 10*sec)
	}
	if f.boolean("slow", 500) {
		t.Slow = f.timeBetween("slower", 100*ms, 6*sec)
	}
	d := f.duration()
	if in.Bucket == nil || in.Bucket.Faults != (world.BucketFaults{}) {
		return false
	}
	in.Story.Highlight("the backup bucket is unreliable for %v", d)
	in.Story.Say("bucket faults: %+v", t)
	in.Bucket.Faults = t
	in.Effects.Global(BucketEffect, func(on bool) {
		if !on {
			in.Bucket.Faults = world.BucketFaults{}
		}
	}).For(d)
	return true
}
