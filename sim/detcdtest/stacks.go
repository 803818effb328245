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
	frames            []frame // innermost first; the last is the go statement
}

type frame struct{ function, position string }

var (
	headerPattern = regexp.MustCompile(
		`^goroutine (\d+) .*?\[([^,\]]+)(?:.*synctest bubble (\d+))?`)
	framePattern = regexp.MustCompile(
		`(?m)^(?:created by )?(\S+?)(?:\([^()]*\)| in goroutine \d+)?\n\t(.+:\d+)`)
)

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
		g := goroutine{id: header[1], state: header[2], bubble: header[3]}
		for _, m := range framePattern.FindAllStringSubmatch(entry, -1) {
			g.frames = append(g.frames, frame{m[1], m[2]})
		}
		goroutines = append(goroutines, g)
	}
	return goroutines
}

func currentGoroutine() goroutine { return dumpGoroutines(false)[0] }

func inBubble(bubble string) []goroutine {
	return slices.DeleteFunc(dumpGoroutines(true),
		func(g goroutine) bool { return g.bubble != bubble })
}

// locate returns where a goroutine is, as list does.
func locate(id string) string {
	return list(slices.DeleteFunc(dumpGoroutines(true),
		func(g goroutine) bool { return g.id != id }))
}

// durable reports whether the goroutine lets the clock advance.
func (g goroutine) durable() bool { return strings.Contains(g.state, "(durable)") }

// libraries are the import paths whose frames do not help a user to find a line.
var libraries = []string{"go.etcd.io/", "google.golang.org/", "golang.org/", "go.uber.org/",
	"github.com/detcd/detcd/sim/detcdtest.", "github.com/detcd/detcd/sim/internal/",
	"github.com/detcd/detcd/sim/world", "github.com/detcd/detcd/sim/cluster",
	"github.com/detcd/detcd/node", "github.com/detcd/detcd/statemachine"}

// standardPattern lists the standard packages in which goroutines usually are. A path without a dot
// proves nothing: a user's module may have one, too.
var standardPattern = regexp.MustCompile(`^(?:runtime|internal|sync|time|net|os|syscall|testing|` +
	`context|io|bufio|crypto|iter|fmt|log|reflect|bytes|strings|slices|maps|sort|encoding)[./]`)

func (f frame) isStandard() bool { return standardPattern.MatchString(f.function) }

func (f frame) isUsers() bool {
	return !f.isStandard() && !slices.ContainsFunc(libraries,
		func(prefix string) bool { return strings.HasPrefix(f.function, prefix) })
}

// listedMax bounds the lines that list returns.
const listedMax = 5

// list names the distinct lines of the user's code at which goroutines are. If none is in such
// code, it names those of libraries.
func list(goroutines []goroutine) string {
	var lines []string
	for _, shows := range []func(frame) bool{
		frame.isUsers,
		func(f frame) bool { return !f.isStandard() },
		func(frame) bool { return true },
	} {
		for _, g := range goroutines {
			if at := slices.IndexFunc(g.frames, shows); at >= 0 {
				line := fmt.Sprintf("    %s (%s)\n", g.frames[at].position, g.frames[at].function)
				if !slices.Contains(lines, line) && len(lines) < listedMax {
					lines = append(lines, line)
				}
			}
		}
		if len(lines) > 0 {
			break
		}
	}
	return strings.Join(lines, "")
}
