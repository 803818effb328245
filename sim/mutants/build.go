package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// build compiles programs with one overlay, each when it is first needed.
type build struct {
	root     string            // of the module
	dir      string            // holds the overlay and the programs
	env      []string          // of the go command and of the programs
	programs map[string]string // paths, by the arguments that built them
	broken   bool              // a compilation has failed
}

// newBuild creates its directory within parent.
func newBuild(root, parent string, files overlay) (*build, error) {
	dir, err := os.MkdirTemp(parent, "build-")
	if err != nil {
		return nil, err
	}
	index, err := files.write(root, dir)
	if err != nil {
		return nil, err
	}
	env := append(os.Environ(),
		// In GOFLAGS the overlay also applies to the programs that a test builds.
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=false '-overlay="+index+"'",
		// A failed property test would otherwise leave a file in the working tree.
		"RAPID_NOFAILFILE=true")
	return &build{root: root, dir: dir, env: env, programs: make(map[string]string)}, nil
}

// compile runs a go command that writes a program, unless it has done so before.
func (b *build) compile(verb string, args ...string) (string, error) {
	key := fmt.Sprint(verb, args)
	if path := b.programs[key]; path != "" {
		return path, nil
	}
	path := filepath.Join(b.dir, fmt.Sprint("program", len(b.programs)))
	cmd := exec.Command("go", append([]string{verb, "-ldflags=-w", "-o", path}, args...)...)
	cmd.Dir = b.root
	cmd.Env = b.env
	if out, err := cmd.CombinedOutput(); err != nil {
		b.broken = true
		return "", fmt.Errorf("go %s %s: %w\n%s", verb, args[len(args)-1], err, out)
	}
	b.programs[key] = path
	return path, nil
}

// subject is the code under test: a build, and the position of its switch.
type subject struct {
	*build
	mutant string // the numbers of the active mutants, with commas; "" for none
}

func (s subject) simulator() (program, error) {
	path, err := s.compile("build", "-tags=detcd_simonly", "./cmd/detcd-sim")
	return s.program(path, s.root), err
}

func (s subject) testBinary(test *testCommand) (program, error) {
	path, err := s.compile("test", "-c", "-vet=off", "-tags="+test.tags, test.pkg)
	return s.program(path, filepath.Join(s.root, test.pkg)), err
}

func (s subject) program(path, dir string) program {
	return program{path, dir, append(slices.Clip(s.env), switchVariable+"="+s.mutant)}
}

// program is a binary with its working directory and environment.
type program struct {
	path, dir string
	env       []string
}

func (p program) command(args ...string) *exec.Cmd {
	cmd := exec.Command(p.path, args...)
	cmd.Dir = p.dir
	cmd.Env = p.env
	return cmd
}
