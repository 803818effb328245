package replay

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"
	"github.com/tetratelabs/wazero/sys"
)

// Test is a compiled test binary.
type Test struct {
	target  target
	runtime wazero.Runtime
	module  wazero.CompiledModule
	stalled bool
}

// Load builds the tests of a package, and compiles them to machine code. It reports slow steps to
// progress.
func Load(ctx context.Context, pkg, tags string, progress io.Writer) (*Test, error) {
	dir, err := os.MkdirTemp("", "detcd-replay-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	fmt.Fprintln(progress, "building for WebAssembly; after a change this can take a few minutes")
	binary, target, err := build(ctx, pkg, tags, dir)
	if err != nil {
		return nil, err
	}
	cache, err := openCache(target, binary)
	if err != nil {
		return nil, err
	}
	config := wazero.NewRuntimeConfig().WithCompilationCache(cache)
	t := &Test{target: target, runtime: wazero.NewRuntimeWithConfig(ctx, config)}
	if _, err = wasi_snapshot_preview1.Instantiate(ctx, t.runtime); err == nil {
		parallel := experimental.WithCompilationWorkers(ctx, runtime.GOMAXPROCS(0))
		t.module, err = t.runtime.CompileModule(parallel, binary)
	}
	if err != nil {
		t.Close(ctx)
		return nil, err
	}
	return t, nil
}

// openCache returns a cache of machine code. That is large, so each package keeps only its last.
func openCache(t target, binary []byte) (wazero.CompilationCache, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return wazero.NewCompilationCache(), nil // in memory: the next command compiles again
	}
	hash := func(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b))[:16] }
	ofPackage := filepath.Join(base, "detcd", "replay", hash([]byte(t.Dir)))
	dir := filepath.Join(ofPackage, hash(binary))
	if _, err := os.Stat(dir); err != nil {
		if err := os.RemoveAll(ofPackage); err != nil {
			return nil, err
		}
	}
	return wazero.NewCompilationCacheWithDir(dir)
}

// Close frees the machine code, unless a stalled run still executes it.
func (t *Test) Close(ctx context.Context) {
	if !t.stalled {
		_ = t.runtime.Close(ctx) // it holds only memory
	}
}

// Run runs the test with one seed, in a new instance. The test can read its module, and write to an
// empty /tmp. It has no network, and no environment but the seed.
//
// Run fails if the test's clock stops for the real time stall, unless that is 0. The test then
// keeps running, so the process must exit.
func (t *Test) Run(
	ctx context.Context, seed uint64, args []string, stall time.Duration, out io.Writer,
) (passed bool, err error) {
	temp, err := os.MkdirTemp("", "detcd-replay-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(temp)
	relative, err := filepath.Rel(t.target.Module.Dir, t.target.Dir)
	if err != nil {
		return false, err
	}
	var c clock
	stderr := &warningDetector{Writer: out}
	files := wazero.NewFSConfig().
		WithReadOnlyDirMount(t.target.Module.Dir, "/src").WithDirMount(temp, "/tmp")
	config := wazero.NewModuleConfig().WithName("").WithArgs(append([]string{"test"}, args...)...).
		WithEnv("DETCDTEST_SEED", strconv.FormatUint(seed, 10)).
		WithEnv("PWD", path.Join("/src", filepath.ToSlash(relative))).WithFSConfig(files).
		WithStdout(opaque{out}).WithStderr(stderr).WithRandSource(randomness(seed)).
		WithNanotime(c.nanotime, 1).WithWalltime(c.walltime, 1).WithNanosleep(c.sleep)

	// Go cannot preempt the test's machine code. So the watchdog needs a processor of its own, and
	// no collection may start while the test spins, as it would stop the world for good.
	runtime.GOMAXPROCS(max(2, runtime.GOMAXPROCS(0)))
	runtime.GC()
	debug.SetGCPercent(-1)
	done := make(chan error, 1)
	go func() {
		module, err := t.runtime.InstantiateModule(ctx, t.module, config)
		if err == nil {
			err = module.Close(ctx)
		}
		done <- err
	}()
	err = c.await(done, stall)
	t.stalled = errors.Is(err, errStalled)
	if _, exited := errors.AsType[*sys.ExitError](err); exited {
		return false, nil
	}
	if err == nil && stderr.noTests {
		err = errNoTests
	}
	return err == nil, err
}

var errNoTests = errors.New("no test ran. Check the pattern of -run, and the build tags")

// warningDetector is the test's standard error. It notices the testing package's warning that no
// test was selected, after which the binary still exits with status 0.
type warningDetector struct {
	io.Writer
	noTests bool
}

func (d *warningDetector) Write(b []byte) (int, error) {
	d.noTests = d.noTests || string(b) == "testing: warning: no tests to run\n"
	return d.Writer.Write(b)
}

func randomness(seed uint64) io.Reader {
	return rand.NewChaCha8(sha256.Sum256(strconv.AppendUint(nil, seed, 10)))
}

// opaque hides whether a writer is a terminal, a pipe or a file, which the test must not notice.
type opaque struct{ io.Writer }

// clock is the test's clock. It jumps when all goroutines sleep.
type clock struct {
	now    int64
	sleeps atomic.Int64
}

// epoch is the date at which synctest's clock starts, too.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Unix()

// nanotime advances a little, as parts of Go's runtime spin until time has passed.
func (c *clock) nanotime() int64 {
	c.now += 10
	return c.now
}

func (c *clock) walltime() (seconds int64, nanoseconds int32) {
	return epoch + c.now/1e9, int32(c.now % 1e9)
}

func (c *clock) sleep(nanoseconds int64) {
	c.now += nanoseconds
	c.sleeps.Add(1)
}

var errStalled = errors.New("virtual time has stopped, as a goroutine runs without blocking. " +
	"Run the test natively, where the watchdog names the line, or raise -watchdog")

// await returns the test's result, or errStalled.
func (c *clock) await(done <-chan error, stall time.Duration) error {
	for last := int64(-1); ; {
		select {
		case err := <-done:
			return err
		case <-time.Tick(stall): // nil for 0
		}
		sleeps := c.sleeps.Load()
		if sleeps == last {
			return errStalled
		}
		last = sleeps
	}
}
