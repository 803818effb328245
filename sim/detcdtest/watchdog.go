//go:build !wasm || detcd_replay

package detcdtest

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// watchdogChecks divides the watchdog's timeout. Counting checks rather than real time keeps a
// suspended process from looking stalled.
const watchdogChecks = 10

// stalls waits for done, and reports whether virtual time stopped first.
func (r *seedRun) stalls(done <-chan struct{}) bool {
	if r.watchdog == 0 {
		<-done
		return false
	}
	var last time.Duration
	for unchanged := 0; unchanged < watchdogChecks; unchanged++ {
		select {
		case <-done:
			return false
		case <-time.After(r.watchdog / watchdogChecks):
		}
		c := r.cluster.Load()
		if c == nil {
			unchanged = 0 // none of the user's code has run yet
		} else if now := c.live.Elapsed(); now != last {
			last, unchanged = now, 0
		}
	}
	return true
}

// A stallCause is a kind of wait that keeps a bubble's clock from advancing.
type stallCause struct {
	states       []string // of a goroutine, by prefix
	what, advice string
}

// withoutBubble is the advice for code that cannot be changed.
const withoutBubble = "\nOr use detcdtest.Start, which runs in real time. Or run the test with " +
	"\"detcd-sim replay\", whose virtual time allows mutexes, channels and the ports of Start."

// stallCauses are in order of precedence: a busy loop may hold a mutex, but not the reverse.
var stallCauses = []stallCause{
	{[]string{"running", "runnable", "preempted"}, "runs without blocking (a busy loop)",
		"Make the loop wait or exit. Often it receives from a closed channel, such as that of a " +
			"canceled watch, or retries without a delay."},
	{[]string{"IO wait", "syscall"}, "waits for a real socket, file or process",
		"Connect with Host.Client, Host.Config or Host.Dial, and replace other sockets by " +
			"net.Pipe." + withoutBubble},
	{[]string{"sync.Mutex", "sync.RWMutex"}, "waits for a mutex",
		"Its holder probably waits for etcd or a timer, which needs the clock. Release the mutex " +
			"during that wait, or lock with a channel." + withoutBubble},
	{[]string{"chan ", "select", "sync.", "semacquire"}, "waits for something outside the test",
		"Create channels, contexts and WaitGroups inside the function passed to Run." +
			withoutBubble},
}

// stallSamples is how many stack dumps a diagnosis takes. A busy loop that hands work to other
// goroutines is not running in each.
const stallSamples = 10

// explainStall names the goroutines that stop the clock.
func (r *seedRun) explainStall() string {
	var active []goroutine
	for range stallSamples {
		active = append(active, slices.DeleteFunc(inBubble(*r.bubble.Load()), goroutine.durable)...)
		time.Sleep(5 * time.Millisecond)
	}
	text := fmt.Sprintf("virtual time has been stopped at %v for %v",
		r.cluster.Load().live.Elapsed().Round(time.Millisecond), r.watchdog)
	if r.ended.Load() {
		text += ", after the test ended and t.Context was canceled"
	}
	for _, cause := range stallCauses {
		found := slices.DeleteFunc(slices.Clone(active), func(g goroutine) bool {
			return !slices.ContainsFunc(cause.states,
				func(state string) bool { return strings.HasPrefix(g.state, state) })
		})
		if len(found) > 0 {
			return fmt.Sprintf("%s. A goroutine %s:\n%s%s\nIf the code is only slow, or under a "+
				"debugger, set %s to a longer time or 0.",
				text, cause.what, list(byFrequency(found)), cause.advice, watchdogVariable)
		}
	}
	return fmt.Sprintf("%s. Its goroutines are:\n%s", text, list(inBubble(*r.bubble.Load())))
}

// byFrequency returns one sample of each goroutine. Those in most samples come first: a busy loop
// is active more often than the goroutines that it hands work to.
func byFrequency(samples []goroutine) (distinct []goroutine) {
	counts := map[string]int{}
	for _, g := range samples {
		if counts[g.id] == 0 {
			distinct = append(distinct, g)
		}
		counts[g.id]++
	}
	slices.SortStableFunc(distinct, func(a, b goroutine) int { return counts[b.id] - counts[a.id] })
	return distinct
}
