package world

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
)

// town is a few hosts that know each other by addresses.
type town struct {
	*World
	ways  *Routes
	hosts []*Host
	heard []*listener
	sent  int
}

func newTown(n int) *town {
	w := New(1, nil)
	t := &town{World: w, ways: w.Net().UseRoutes(7)}
	w.Net().NotifyExits()
	for i := range n {
		h := w.AddHost(port.MemberID(i+1), 0)
		t.hosts = append(t.hosts, h)
		t.heard = append(t.heard, nil)
		t.ways.Resolve(t.url(i), h)
	}
	w.Net().SetConditions(fair)
	for i := range n {
		t.begin(i)
	}
	return t
}

func (t *town) url(i int) string { return fmt.Sprintf("http://member%d", i+1) }

func (t *town) begin(i int) {
	t.hosts[i].Begin()
	t.heard[i] = &listener{}
	t.hosts[i].Attach(t.heard[i])
	t.tell(i)
}

// tell tells a member where the others are: at their first addresses, but for those given.
func (t *town) tell(i int, others ...string) {
	var peers []port.Peer
	for j := range t.hosts {
		peers = append(peers, port.Peer{ID: port.MemberID(j + 1), URLs: []string{t.url(j)}})
	}
	for j, url := range others {
		if url != "" {
			peers[j].URLs = []string{url}
		}
	}
	t.hosts[i].Network().SetPeers(peers)
}

func (t *town) pass(d time.Duration) {
	for until := t.Now() + d; t.Step(until); {
	}
}

// arrives says whether a message comes from one host to another now.
func (t *town) arrives(from, to int) bool {
	t.sent++
	text := fmt.Sprint("message ", t.sent)
	t.hosts[from].Network().Send(port.MemberID(to+1), port.Normal, []byte(text))
	t.pass(time.Second)
	for _, m := range t.heard[to].heard {
		if string(m.Payload) == text && m.From == port.MemberID(from+1) {
			return true
		}
	}
	return false
}

func (t *town) check(tt *testing.T, when string, want bool) {
	tt.Helper()
	for _, p := range [][2]int{{0, 1}, {1, 0}} {
		if got := t.arrives(p[0], p[1]); got != want {
			tt.Errorf("%s: a message from %d comes to %d: %v, want %v", when, p[0], p[1], got, want)
		}
	}
}

func TestWays_OneDirectionIsEnough(t *testing.T) {
	for _, way := range []RouteState{Unknown, Refused, Filtered} {
		w := newTown(2)
		w.ways.SetState(w.hosts[0], w.hosts[1], way)
		w.pass(5 * time.Second)
		w.check(t, fmt.Sprint("one way is ", way), true)
		w.ways.SetState(w.hosts[1], w.hosts[0], way)
		w.check(t, fmt.Sprint("both are, and a connection stands: ", way), true)
		w.hosts[1].Crash(false)
		w.begin(1)
		w.pass(5 * time.Second)
		w.check(t, fmt.Sprint("both are, and one has started anew: ", way), false)
	}
}

func TestWays_ALineThatSwallowsAllIsACut(t *testing.T) {
	w := newTown(2)
	w.pass(time.Second)
	w.ways.SetState(w.hosts[0], w.hosts[1], Swallowed)
	w.pass(10 * time.Second)
	if w.arrives(0, 1) {
		t.Error("a message went round the cut")
	}
	if !w.arrives(1, 0) {
		t.Error("the other direction is cut, too")
	}
	w.ways.SetState(w.hosts[0], w.hosts[1], Open)
	w.pass(5 * time.Second)
	w.check(t, "after", true)
}

func TestWays_AddressesChange(t *testing.T) {
	w := newTown(2)
	w.pass(time.Second)
	w.tell(0, "", "http://nowhere")
	w.tell(1, "http://nowhere")
	w.pass(20 * time.Second)
	w.check(t, "nobody is at the new addresses yet", true)
	w.ways.Resolve("http://nowhere", w.hosts[1])
	w.ways.Resolve(w.url(1), nil)
	w.hosts[1].Crash(false)
	w.begin(1)
	w.tell(1, "http://wrong")
	w.pass(5 * time.Second)
	w.check(t, "one has moved there, and does not know where the other one is", true)
}

// A cut is noticed by silence, a process that ends at once, and a machine that loses its power not.
func TestWays_EndsAreNoticed(t *testing.T) {
	w := newTown(2)
	w.pass(time.Second)
	w.Net().Block(w.hosts[0], w.hosts[1])
	w.pass(3 * time.Second)
	if w.hosts[1].Network().ConnectedFor(1) == 0 {
		t.Error("a short cut is taken for a long one")
	}
	w.pass(4 * time.Second)
	if w.hosts[1].Network().ConnectedFor(1) != 0 {
		t.Error("a long cut goes unnoticed")
	}
	w.Net().Unblock(w.hosts[0], w.hosts[1])
	w.pass(3 * time.Second)
	w.check(t, "after a cut", true)
	for _, power := range []bool{false, true} {
		w.hosts[1].Crash(power)
		w.pass(time.Second)
		if connected := w.hosts[0].Network().ConnectedFor(2) != 0; connected != power {
			t.Errorf("a second after a crash (of power: %v): connected %v", power, connected)
		}
		w.begin(1)
		w.pass(4 * time.Second)
		w.check(t, "after a crash", true)
	}
}

// Strangers who say nothing hold every place, and members get in all the same.
func TestWays_StrangersKeepNobodyOut(t *testing.T) {
	w := newTown(2)
	for i := range 2 {
		w.hosts[i].Crash(false)
		w.begin(i)
		w.hosts[i].FloodPeerPort(10000, time.Millisecond)
	}
	w.pass(3 * time.Second)
	w.check(t, "in a crowd", true)
}

func TestObstacles_SayWhyNothingComes(t *testing.T) {
	w := newTown(2)
	w.ways.SetState(w.hosts[0], w.hosts[1], Filtered)
	w.ways.Resolve(w.url(0), nil)
	w.Net().SetConditions(LinkConditions{})
	w.Net().SetConditionsOf(w.hosts[1], w.hosts[0], LinkConditions{Loss: 5})
	w.pass(5 * time.Second)
	for from, want := range []string{
		`["dials are filtered" "no connection"]`,
		`["5 of 1,000 are lost" "no connection" "http://member1 has no listener"]`,
	} {
		if got := fmt.Sprintf("%q", w.Net().Obstacles(w.hosts[from], w.hosts[1-from])); got != want {
			t.Errorf("from %d: got %s, want %s", from, got, want)
		}
	}
}
