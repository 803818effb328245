// Package mark provides coverage points for rare situations, such as a snapshot that arrives while
// a local one is being written. A mark is hit in the code that handles the situation. The simulator
// records the marks that each seed hits, and sums them over many seeds. A mark that no seed hits is
// a blind spot: the simulator cannot find bugs behind it.
//
//	var markLateResponse = mark.New("a response arrives after its call has ended")
//
//	if c == nil {
//		markLateResponse.Hit()
//		return
//	}
//
// Recycle marks the release of a reused buffer, which tests and seeds then overwrite. A Threshold
// is a constant of production that seeds lower.
//
// The product's behaviour may not depend on a mark. In production, a hit only reads a variable that
// is always false. The simulator times some faults by marks (see Listen).
//
// Concurrency: any goroutine may call Hit and Recycle. Begin, End and Expect are for
// single-goroutine code, such as the simulator. No other goroutine may hit marks meanwhile.
package mark

import (
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Mark is a named coverage point. Declare it as a package variable, with New, Rare or Staged.
type Mark struct {
	// Name is a unique sentence that describes the situation.
	Name string
	// Rare is set if the fixed seeds, which run for every change, need not hit the mark.
	Rare bool
	// Staged is set if a dedicated test hits the mark, so no seed needs to.
	Staged bool

	declaredPC uintptr
	hit        bool
}

var (
	recording bool    // between Begin and End
	all       []*Mark // in order of declaration
	listener  func(*Mark)
)

// New declares a mark that the fixed seeds must hit (see sim/sim_test.go). Use it if at least one
// seed in five hits the mark.
func New(name string) *Mark { return declare(&Mark{Name: name}) }

// Rare declares a mark that few seeds hit. A run of 3,000 seeds fails if none does.
func Rare(name string) *Mark { return declare(&Mark{Name: name, Rare: true}) }

// Staged declares a mark that seeds seldom or never hit. A test must hit it: see Expect.
func Staged(name string) *Mark { return declare(&Mark{Name: name, Rare: true, Staged: true}) }

func declare(m *Mark) *Mark {
	var caller [1]uintptr
	runtime.Callers(3, caller[:])
	m.declaredPC, all = caller[0], append(all, m)
	return m
}

// Hit records that the situation has occurred.
func (m *Mark) Hit() {
	if recording {
		m.record()
	}
}

func (m *Mark) record() {
	m.hit = true
	if listener != nil {
		listener(m)
	}
}

// Listen calls f at each recorded hit, until End.
func Listen(f func(*Mark)) { listener = f }

// HitIf calls Hit if cond is true. The condition is also evaluated in production, so it must be
// cheap.
func (m *Mark) HitIf(cond bool) {
	if recording && cond {
		m.record()
	}
}

// Test is the part of testing.T that Expect needs.
type Test interface {
	Cleanup(func())
	Errorf(format string, args ...any)
}

// Expect fails a test unless the mark is hit between now and the test's end.
func (m *Mark) Expect(t Test) {
	m.hit = false
	recording = true
	t.Cleanup(func() {
		if recording = false; !m.hit {
			t.Errorf("the test no longer reaches this mark: %s", m.Name)
		}
	})
}

// Named returns the mark with that name, for tests outside its package. It panics if there is none.
func Named(name string) *Mark {
	return all[slices.IndexFunc(all, func(m *Mark) bool { return m.Name == name })]
}

// Where returns the file and line of the mark's declaration, relative to the module root.
func (m *Mark) Where() (file string, line int) {
	frame, _ := runtime.CallersFrames([]uintptr{m.declaredPC}).Next()
	// The function is the package initializer, such as
	// github.com/detcd/detcd/node/storage/wal.init.
	dir, pkg := path.Split(strings.TrimPrefix(frame.Function, "github.com/detcd/detcd/"))
	pkg, _, _ = strings.Cut(pkg, ".")
	return path.Join(dir, pkg, path.Base(filepath.ToSlash(frame.File))), frame.Line
}

// All returns every mark in the program. The caller must not modify the slice.
func All() []*Mark { return all }

// Begin clears all hits and starts recording.
func Begin() {
	for _, m := range all {
		m.hit = false
	}
	recording = true
}

// End stops recording and returns the names of the marks hit since Begin.
func End() (names []string) {
	recording = false
	listener = nil
	for _, m := range all {
		if m.hit {
			names = append(names, m.Name)
		}
	}
	return names
}

// Unrecorded calls fn with recording suspended, for code that is not part of the run.
func Unrecorded(fn func()) {
	defer func(saved bool) { recording = saved }(recording)
	recording = false
	fn()
}
