// Package rawhttp2 is a simulated client that writes its own HTTP/2 frames, legal or not, and
// compares the member's frames with those that exchanges.txt expects.
//
// A conversation plays a few exchanges on one connection, beside a bystander stream that none may
// disturb. It has its own API server on the member, wired as in netio/apiserver, so all memory,
// permits and windows must be back after each exchange. A step runs within one turn of the member,
// so its expected response is exact. No exchange writes to the cluster.
package rawhttp2

import (
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

const (
	invariantResponse   = "a request gets the response that HTTP/2, gRPC and etcd prescribe"
	invariantReleased   = "an ended stream or connection holds no memory, permit or window"
	invariantAccounting = "a member reports exactly the memory and the waits of its calls"
)

//go:embed exchanges.txt
var table string

// exchanges has the steps of each exchange.
var exchanges = func() (all [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(table, "\n\t", " ")) {
		if line != "\n" && line[0] != '#' {
			all = append(all, strings.Split(strings.TrimSpace(line), "; "))
		}
	}
	return all
}()

// conversation is the client's side of one connection, and the server that it talks to.
type conversation struct {
	*server
	wire
	steps []string // of the current exchange
	next  int      // index in steps
	// last is set if no exchange may follow, and skipped if this one's precondition is false.
	last, skipped bool
	pause         time.Duration // before the next step
}

// Start holds conversations with random members during the faults of a run of the kind "clients".
func Start(run *client.Clients) {
	if run.Setup.Kind != setup.KindClients {
		return
	}
	rng := run.World.Stream("exchanges")
	for range 16 {
		source := prng.New(rng.Uint64(), "conversation")
		run.World.After(rng.Duration(0, run.Setup.FaultPhase), world.Client, func() {
			replica := run.PickMember(source)
			replica.Host.Visit(0, world.Request, func() { begin(run, replica, source) }, func() {})
		})
	}
}

func begin(run *client.Clients, replica *cluster.Replica, rng *prng.Source) {
	if run.Healed || replica.Process == nil {
		return
	}
	c := &conversation{server: newServer(run, replica.Process, rng)}
	c.dial(nil)
	c.steps = []string{"greet, bystander => ack, bystander SERVING"}
	c.advance()
}

// advance plays one step, and schedules the next. The client sometimes hangs up instead.
func (c *conversation) advance() {
	if c.replica.Process != c.process {
		return
	}
	if !c.serves() || c.rng.Permille(30) {
		c.hangUp()
		return
	}
	c.pause = c.rng.Duration(0, 2*time.Millisecond)
	c.play(c.steps[c.next])
	c.next++
	if c.next == len(c.steps) || c.skipped {
		if !c.skipped {
			skips.Exchange.Pass(&c.run.Counts)
		}
		if c.last || c.run.Healed {
			c.hangUp()
			return
		}
		c.endExchange()
		c.steps = exchanges[c.rng.Intn(len(exchanges))]
		c.next = 0
	}
	c.replica.Host.Do(c.pause, world.Request, c.advance)
}

// play runs a step's commands, and checks that each expected item begins the received one.
func (c *conversation) play(step string) {
	commands, expected, _ := strings.Cut(step, " => ")
	for command := range strings.SplitSeq(commands, ", ") {
		words := strings.Fields(command)
		times, err := strconv.Atoi(strings.TrimSuffix(words[0], "x"))
		if err == nil {
			words = words[1:]
		}
		for range max(times, 1) {
			c.execute(words[0], words[1:])
		}
		if c.skipped {
			return
		}
	}
	c.settle()
	c.run.Story.SayOf(story.OfClients, "a client sends %s: %s. It gets %q",
		c.replica.Name, commands, c.received)
	var want []string
	if expected != "" {
		want = strings.Split(expected, ", ")
	}
	if !slices.EqualFunc(c.received, want, strings.HasPrefix) {
		c.fail(invariantResponse, "after %q the client got %q, not %q", commands, c.received, want)
	}
	c.received = nil
}

// endExchange cancels the exchange's open streams. Only the bystander may then be left.
func (c *conversation) endExchange() {
	c.skipped = false
	c.withholds = false
	for _, s := range c.streams {
		if s != c.bystander {
			c.cancel(s)
		}
	}
	c.play(fmt.Sprintf("window %d => ack", c.usualWindow))
	c.streams = []*stream{c.bystander}
	c.restore()
	c.front.Trim()
	_, unconsumed, sendWindow := c.front.Windows()
	if open := c.front.Open(); open != 1 || unconsumed != 0 || sendWindow != defaultWindow {
		c.fail(invariantReleased, "%d streams are open, %d bytes unconsumed, and the window is %d",
			open, unconsumed, sendWindow)
	}
	c.checkReleased(1)
}

// hangUp closes the connection, whatever is in flight.
func (c *conversation) hangUp() {
	c.front.Close()
	c.runTasks()
	c.checkReleased(0)
}

// checkReleased checks that the server has so many calls, which hold nothing.
func (c *conversation) checkReleased(calls int) {
	bytes := c.reserved()
	permits := c.api.PermitsInUse()
	watchers := c.api.Watches.Watchers.Load()
	if c.front.Streams() != calls || bytes != 0 || permits != 0 || watchers != 0 {
		c.fail(invariantReleased, "%d calls hold %d bytes, %d permits and %d watchers",
			c.front.Streams(), bytes, permits, watchers)
	}
}

// reserved returns the bytes that the budget has given out.
func (c *conversation) reserved() (bytes int64) {
	for share := serve.Calls; share <= serve.Buffers; share++ {
		used, _ := c.api.Budget.Usage(share)
		bytes += used
	}
	return bytes
}

// settle moves bytes in random pieces, and runs calls in random order, until both sides are idle.
func (c *conversation) settle() {
	for c.run.Failure == nil {
		switch {
		case len(c.out) > 0:
			n := len(c.out)
			if c.rng.Permille(c.cutRate) {
				n = 1 + c.rng.Intn(min(n, 1<<c.rng.Intn(16)))
			}
			piece := c.out[:n]
			c.out = c.out[n:]
			c.receive(piece)
		case len(c.tasks) > 0:
			c.runTask()
			c.checkAccounting()
			c.maybeCancelList()
		case c.front.Pending() > 0:
			c.read(c.front.Output([]byte{}))
		case !c.acknowledge():
			c.front.Drained()
			return
		}
	}
}

// checkAccounting compares the queues and the memory that the server reports with those of its
// calls.
func (c *conversation) checkAccounting() {
	var permits, memory int
	held := c.front.Reserved()
	for _, l := range c.links {
		held += l.Call.Memory().Total
		if _, waits := l.Call.HoldsPermit(); waits {
			permits++
		}
		if l.Call.Memory().Waits {
			memory++
		}
	}
	for _, q := range c.api.Waiting() {
		permits -= q.Requests
	}
	for _, q := range c.api.Budget.Waiting() {
		memory -= q.Requests
	}
	if held != c.reserved() {
		c.fail(invariantAccounting, "calls hold %d bytes, but %d are reserved", held, c.reserved())
	}
	if permits != 0 || memory != 0 {
		c.fail(invariantAccounting, "%d waits for a permit and %d for memory are not reported",
			permits, memory)
	}
}

func (c *conversation) fail(invariant, format string, args ...any) {
	c.run.Failf(invariant, "%s, in the exchange %q: %s",
		c.replica.Name, strings.Join(c.steps, "; "), fmt.Sprintf(format, args...))
}
