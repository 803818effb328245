// Package mark names the rare situations that code is written for: 'a snapshot arrives while an own one is being written'. A mark stands beside the
// code that deals with the situation. The simulator notes which marks a seed has reached, and adds that up over many seeds. A mark that no seed reaches shows
// a blind spot: whatever is wrong behind it, the simulator can't see.
//
//	var markLateAnswer = mark.New("an answer comes for a flight that is over")
//
//	if f == nil {
//		markLateAnswer.Hit()
//		return
//	}
//
// A mark changes nothing: no result, no order, no fingerprint may depend on one. In production it costs a look at a variable that is always false.
//
// Concurrency: any goroutine may call Hit. But Begin, End and Expect are for code that runs on one
// goroutine, such as the simulator. Nothing else may hit marks meanwhile.
package mark

import (
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Mark is a situation with a name. Make one with New, Rare or Staged, as a variable of a package.
type Mark struct {
	// Name is a sentence that says what happens. No two marks have the same.
	Name string
	// Rare says that the seeds which every change is held against need not reach it.
	Rare bool
	// Staged says that no seed need reach it, as a test does.
	Staged bool

	declaredPC uintptr // where, as a program counter
	hit        bool
}

var (
	recording bool    // between Begin and End
	all       []*Mark // in the order of their making
)

// New makes a mark that the fixed set of seeds has to reach (see sim/sim_test.go). It is for what at least one seed in five reaches.
func New(name string) *Mark { return declare(&Mark{Name: name}) }

// Rare makes a mark that only some of many seeds reach. A run of 3,000 fails without it.
func Rare(name string) *Mark { return declare(&Mark{Name: name, Rare: true}) }

// Staged makes a mark that seeds seldom or never reach. A test has to: see Expect.
func Staged(name string) *Mark { return declare(&Mark{Name: name, Rare: true, Staged: true}) }

func declare(m *Mark) *Mark {
	var caller [1]uintptr
	runtime.Callers(3, caller[:])
	m.declaredPC, all = caller[0], append(all, m)
	return m
}

// Hit says that the situation is there.
func (m *Mark) Hit() {
	if recording {
		m.hit = true
	}
}

// HitIf is Hit where a condition holds that the code does not ask for itself. The condition is looked at in production, too: it must be cheap.
func (m *Mark) HitIf(cond bool) {
	if recording && cond {
		m.hit = true
	}
}

// Test is what Expect needs of a testing.T, a package that production must not import.
type Test interface {
	Cleanup(func())
	Errorf(format string, args ...any)
}

// Expect fails a test unless the mark is hit between now and the test's end.
func (m *Mark) Expect(t Test) {
	m.hit, recording = false, true
	t.Cleanup(func() {
		if recording = false; !m.hit {
			t.Errorf("the test no longer reaches this mark: %s", m.Name)
		}
	})
}

// Named is the mark of that name, for tests outside its package. It panics if there is none.
func Named(name string) *Mark {
	return all[slices.IndexFunc(all, func(m *Mark) bool { return m.Name == name })]
}

// Where is the file and the line in which the mark is declared, as seen from the module's root.
func (m *Mark) Where() (file string, line int) {
	frame, _ := runtime.CallersFrames([]uintptr{m.declaredPC}).Next()
	// The function is that which initialises the package, such as github.com/detcd/detcd/node/wal.init.
	dir, pkg := path.Split(strings.TrimPrefix(frame.Function, "github.com/detcd/detcd/"))
	pkg, _, _ = strings.Cut(pkg, ".")
	return path.Join(dir, pkg, path.Base(filepath.ToSlash(frame.File))), frame.Line
}

// All returns every mark of the program. The slice is not to be changed.
func All() []*Mark { return all }

// Begin begins to note which marks are hit, from none.
func Begin() {
	for _, m := range all {
		m.hit = false
	}
	recording = true
}

// End returns the names of the marks that were hit since Begin, and notes no more.
func End() (names []string) {
	recording = false
	for _, m := range all {
		if m.hit {
			names = append(names, m.Name)
		}
	}
	return names
}

// Aside calls fn, and does not note the marks that it hits: what it runs is no part of the run.
func Aside(fn func()) {
	defer func(saved bool) { recording = saved }(recording)
	recording = false
	fn()
}
