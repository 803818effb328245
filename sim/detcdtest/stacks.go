//go:build !wasm || detcd_replay

package detcdtest

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// goroutine is one entry of a stack dump. The runtime offers no other view of a bubble.
type goroutine struct {
	id, state, bubble string
	stack             string
}

var headerPattern = regexp.MustCompile(
	`^goroutine (\d+) .*?\[([^,\]]+)(?:.*synctest bubble (\d+))?`)

func dumpGoroutines(all bool) (goroutines []goroutine) {
	buf := make([]byte, 4<<10)
	n := runtime.Stack(buf, all)
	for n == len(buf) {
		buf = make([]byte, 4*len(buf))
		n = runtime.Stack(buf, all)
	}
	for entry := range strings.SplitSeq(string(buf[:n]), "\n\n") {
		header := headerPattern.FindStringSubmatch(entry)
		if header == nil {
			continue
		}
		goroutines = append(goroutines,
			goroutine{id: header[1], state: header[2], bubble: header[3], stack: entry})
	}
	return goroutines
}

func currentGoroutine() goroutine { return dumpGoroutines(false)[0] }

func inBubble(bubble string) []goroutine {
	return slices.DeleteFunc(dumpGoroutines(true),
		func(g goroutine) bool { return g.bubble != bubble })
}

// locate returns the stack of a goroutine.
func locate(id string) string {
	return list(slices.DeleteFunc(dumpGoroutines(true),
		func(g goroutine) bool { return g.id != id }))
}

// durable reports whether the goroutine lets the clock advance.
func (g goroutine) durable() bool { return strings.Contains(g.state, "(durable)") }

// listedMax bounds the stacks that list returns.
const listedMax = 8

// list returns the whole stacks of goroutines. Any frame may be the one at fault, also a library's.
func list(goroutines []goroutine) string {
	var b strings.Builder
	for _, g := range goroutines[:min(len(goroutines), listedMax)] {
		fmt.Fprintf(&b, "\n%s\n", strings.TrimSpace(g.stack))
	}
	if more := len(goroutines) - listedMax; more > 0 {
		fmt.Fprintf(&b, "\nand %d more goroutines\n", more)
	}
	return b.String() + "\n"
}
