package links_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run the world of this seed alone, and tell what happens")
	seeds   = flag.Uint64("seeds", 3000, "how many worlds to run")
)

// TestWorld has members look for each other in a world where ways open and close, from one side
// only, addresses change and are wrong, and lines fall silent. Then the world stands still, and
// each member must reach each other one that it can reach, and go on to.
func TestWorld(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	first, last := uint64(1), *seeds
	if *oneSeed != 0 {
		first, last = *oneSeed, *oneSeed
	}
	reached := map[string]int{}
	for seed := first; seed <= last; seed++ {
		w := newScene(seed)
		w.run()
		if *oneSeed != 0 {
			t.Log(w.story.String())
		}
		if len(w.faults) > 0 {
			t.Fatalf("seed %d: %s\nThe whole story: go test ./node/wire/links -run TestWorld -v -seed=%d", seed, strings.Join(w.faults, "\n"), seed)
		}
		for what, n := range w.reached {
			reached[what] += n
		}
	}
	if *oneSeed == 0 && *seeds >= 1000 {
		for _, what := range []string{"direct", "borrowed", "cut off", "kept at a former address", "out of reach"} {
			if reached[what] < 100 {
				t.Errorf("%d pairs were %s in the end: the worlds show little of that", reached[what], what)
			}
		}
	}
}

// TestWorld_TellsTheSameTwice runs a seed again: what happens depends on nothing else.
func TestWorld_TellsTheSameTwice(t *testing.T) {
	for seed := uint64(1); seed < 20; seed++ {
		a, b := newScene(seed), newScene(seed)
		a.run()
		b.run()
		if a.story.String() != b.story.String() {
			t.Errorf("seed %d told two stories", seed)
		}
	}
}

const (
	worldSilence = 5 * time.Second
	dialTimeout  = 2 * time.Second
	worldBackoff = time.Second
	// settling is how long members may need after the last change: a silent line is noticed, and
	// then each of two addresses is tried twice.
	settling = worldSilence + 4*(dialTimeout+worldBackoff) + time.Second
	watching = 15 * time.Second
)

// way is what befalls whoever dials from one member to another.
type way int

const (
	open     way = iota
	closed       // nobody gets through; connections that stand go on
	refusing     // the same, and a machine says so at once
	swallows     // connections are accepted, and nothing comes through, also on those that stand
)

// wire is a connection between two members.
type wire struct {
	number   links.Conn
	from, to int
	met      bool // the one who has dialled has found whom it was looking for
	over     bool
	silent   port.Instant // since when nothing comes through; 0: it does
}

// person is a member of the world: its links by the other's index, and where it thinks that the
// others are.
type person struct {
	links []*links.Link
}

// scene is the members of a simulated world, and the wires between them.
type scene struct {
	world   *world.World
	chance  *prng.Source
	people  []*person
	listens map[string]int // who listens at an address; looked up, never ranged
	ways    [][]way
	wires   []*wire
	story   strings.Builder
	faults  []string
	reached map[string]int
	// settled: the last change is long ago. From then on nothing may change, and arrived counts
	// messages by pair.
	settled bool
	arrived map[[2]int]int
	used    map[[2]int]links.Conn
	sent    int
}

func newScene(seed uint64) *scene {
	w := &scene{world: world.New(seed, nil), chance: prng.New(seed, "scene"), listens: map[string]int{},
		reached: map[string]int{}, arrived: map[[2]int]int{}, used: map[[2]int]links.Conn{}}
	n := 2 + w.chance.Intn(3)
	for i := range n {
		w.people = append(w.people, &person{links: make([]*links.Link, n)})
		w.ways = append(w.ways, make([]way, n))
		w.listens[address(i, 0)], w.listens[address(i, 1)] = i, i
	}
	c := links.Config{BackoffMin: 10 * time.Millisecond, BackoffMax: worldBackoff, Silence: worldSilence,
		Rand: func(n int64) int64 { return w.chance.Between(0, n-1) }}
	for i, p := range w.people {
		for j := range n {
			if i != j {
				w.turnWay(i, j)
				p.links[j] = links.New(c, w.now(), port.MemberID(j+1), w.someAddresses(j))
				w.after(w.chance.Duration(0, time.Second), func() { w.look(i, j) })
			}
		}
	}
	return w
}

func address(member, which int) string { return fmt.Sprintf("m%d/%d", member, which) }

// someAddresses is where a member is said to be. Some are wrong.
func (w *scene) someAddresses(of int) (urls []string) {
	for range 1 + w.chance.Intn(2) {
		switch w.chance.Intn(5) {
		case 0:
			urls = append(urls, "nowhere")
		case 1:
			urls = append(urls, address(w.chance.Intn(len(w.people)), 0))
		default:
			urls = append(urls, address(of, w.chance.Intn(2)))
		}
	}
	return slices.Compact(urls)
}

func (w *scene) turnWay(i, j int) {
	w.ways[i][j] = way(w.chance.Intn(int(swallows) + 1))
	if w.chance.Intn(3) == 0 {
		w.ways[i][j] = open
	}
	for _, c := range w.wires {
		if c.from == i && c.to == j && !c.over {
			w.hush(c)
		}
	}
}

// hush has a wire fall silent, or speak again, as its way wants.
func (w *scene) hush(c *wire) {
	if w.ways[c.from][c.to] != swallows {
		c.silent = 0
		return
	}
	if c.silent != 0 {
		return
	}
	since := w.now()
	c.silent = since
	w.after(worldSilence, func() {
		if c.silent == since {
			w.end(c)
		}
	})
}

func (w *scene) now() port.Instant { return port.Instant(w.world.Now() + 1) } // never 0

func (w *scene) after(d time.Duration, do func()) { w.world.After(d, world.Connecting, do) }

func (w *scene) tell(format string, args ...any) {
	fmt.Fprintf(&w.story, "%9.3f  %s\n", w.world.Now().Seconds(), fmt.Sprintf(format, args...))
}

func (w *scene) fault(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.tell("FAULT: %s", text)
	w.faults = append(w.faults, text)
}

// run lets the world change for a while, then stand still, and then looks at who reaches whom.
func (w *scene) run() {
	for range 3 + w.chance.Intn(12) {
		w.after(w.chance.Duration(0, 30*time.Second), w.change)
	}
	w.after(30*time.Second, func() { w.tell("the last change was made") })
	w.after(30*time.Second+settling, func() { w.settled = true; w.tell("all is settled") })
	w.after(0, w.send)
	for len(w.faults) == 0 && w.world.Step(30*time.Second+settling+watching) {
	}
	if len(w.faults) == 0 {
		w.judge()
	}
}

func (w *scene) change() {
	i := w.chance.Intn(len(w.people))
	j := (i + 1 + w.chance.Intn(len(w.people)-1)) % len(w.people)
	switch w.chance.Intn(4) {
	case 0:
		urls := w.someAddresses(j)
		w.tell("%d is told that %d is at %v", i, j, urls)
		w.people[i].links[j].SetURLs(w.now(), urls)
		w.look(i, j)
	case 1: // a process ends, and starts again
		w.tell("%d starts anew", i)
		for _, c := range w.wires {
			if c.from == i || c.to == i {
				w.end(c)
			}
		}
	default:
		w.turnWay(i, j)
		w.tell("the way from %d to %d is %d", i, j, w.ways[i][j])
	}
}

// look does what a link wants to have done now.
func (w *scene) look(i, j int) {
	l := w.people[i].links[j]
	url, wait, ok := l.Dial(w.now())
	if !ok {
		if wait > 0 {
			w.after(wait, func() { w.look(i, j) })
		}
		return
	}
	at, somebody := w.listens[url]
	trip := w.chance.Duration(1, 20*time.Millisecond)
	fail := func(after time.Duration, why links.Failure) {
		w.after(after, func() { l.Failed(w.now(), why); w.look(i, j) })
	}
	switch {
	case !somebody || at != i && w.ways[i][at] == refusing:
		fail(trip, links.ConnRefused)
	case at != i && w.ways[i][at] == closed:
		fail(dialTimeout, links.Unreachable)
	case at != i && w.ways[i][at] == swallows:
		fail(dialTimeout, links.Cut)
	case at == j:
		w.after(trip, func() { w.handshake(i, j) })
	default: // another member answers there
		c := w.connect(i, at)
		w.after(trip, func() { w.drop(l.PeerConnected(w.now(), c.number, port.MemberID(at+1))); w.look(i, j) })
	}
}

func (w *scene) connect(i, j int) *wire {
	c := &wire{number: links.Conn(len(w.wires) + 1), from: i, to: j}
	w.wires = append(w.wires, c)
	if i != j {
		w.hush(c)
	}
	return c
}

// handshake is what happens when i has dialled j and is heard there, and then hears the answer.
func (w *scene) handshake(i, j int) {
	c := w.connect(i, j)
	back := w.people[j].links[i]
	w.drop(back.Accepted(w.now(), c.number))
	w.look(j, i)
	w.after(w.chance.Duration(1, 20*time.Millisecond), func() {
		l := w.people[i].links[j]
		if c.over {
			l.Failed(w.now(), links.Cut)
		} else {
			w.tell("%d has dialled %d: wire %d", i, j, c.number)
			c.met = true
			w.drop(l.PeerConnected(w.now(), c.number, port.MemberID(j+1)))
		}
		w.look(i, j)
	})
}

func (w *scene) drop(c links.Conn) {
	if c != 0 {
		w.end(w.wires[c-1])
	}
}

// end ends a wire, and tells both sides.
func (w *scene) end(c *wire) {
	if c.over {
		return
	}
	c.over = true
	for _, side := range [][2]int{{c.from, c.to}, {c.to, c.from}} {
		if l := w.people[side[0]].links[side[1]]; l != nil {
			l.Closed(w.now(), c.number)
			w.look(side[0], side[1])
		}
	}
}

// send has everybody send to everybody else.
func (w *scene) send() {
	for i, p := range w.people {
		for j, l := range p.links {
			if l == nil {
				continue
			}
			if pair := [2]int{i, j}; w.settled {
				if before, ok := w.used[pair]; ok && before != l.SendConn() {
					w.fault("%d goes from wire %d to wire %d on its way to %d, though nothing has changed for long", i, before, l.SendConn(), j)
				}
				w.used[pair] = l.SendConn()
			}
			if l.SendConn() == 0 {
				continue
			}
			c := w.wires[l.SendConn()-1]
			to := c.to
			if to == i {
				to = c.from
			}
			switch {
			case c.over:
				w.fault("%d sends to %d over wire %d, which has ended", i, j, c.number)
			case to != j:
				w.fault("a message of %d for %d comes to %d", i, j, to)
			case c.silent != 0 && w.now().Sub(c.silent) > worldSilence:
				w.fault("%d sends to %d over wire %d, which has been silent for long", i, j, c.number)
			case c.silent == 0:
				if c.from != i {
					w.people[j].links[i].Borrowed(w.now())
				}
				if w.settled {
					w.arrived[[2]int{i, j}]++
				}
			}
		}
	}
	if w.settled {
		w.sent++
	}
	w.after(100*time.Millisecond, w.send)
}

// dials says whether a member has, or can make, a connection to another one, and whether a line
// that swallows all lies before an address.
func (w *scene) dials(i, j int) (can, kept, cut bool) {
	l := w.people[i].links[j]
	for _, url := range l.URLs() {
		at, somebody := w.listens[url]
		switch {
		case !somebody || at == i:
		case w.ways[i][at] == swallows:
			cut = true
		case at == j && w.ways[i][j] == open:
			can = true
		}
	}
	kept = slices.ContainsFunc(w.wires, func(c *wire) bool { return c.met && !c.over && c.silent == 0 && c.from == i && c.to == j })
	return can, kept && !can, cut
}

// judge compares who has reached whom with who can.
func (w *scene) judge() {
	for i, p := range w.people {
		for j, l := range p.links {
			if l == nil {
				continue
			}
			can, kept, cut := w.dials(i, j)
			canBack, keptBack, _ := w.dials(j, i)
			got := w.arrived[[2]int{i, j}]
			reaches := true
			what := ""
			switch {
			case can:
				what = "direct"
			case kept:
				what = "kept at a former address"
			case cut:
				what, reaches = "cut off", false
			case (canBack || keptBack):
				what = "borrowed"
			default:
				what, reaches = "out of reach", false
			}
			w.reached[what]++
			if want := w.sent; reaches && got < want || !reaches && got > 0 {
				w.fault("%d of %d messages of %d came to %d, which is %s", got, want, i, j, what)
			}
			if _, ok := l.SendsSince(); ok != reaches {
				w.fault("%d says that it can send to %d: %v; it is %s", i, j, ok, what)
			}
			if _, ok := w.people[j].links[i].HeardSince(w.now()); ok != reaches {
				w.fault("%d says that it can hear %d: %v; it is %s", j, i, ok, what)
			}
		}
	}
}
