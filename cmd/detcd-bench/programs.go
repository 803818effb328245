package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The programs of a contender. A file's name is the server's plus one of these, as in etcdctl.
const (
	programServer   = ""
	programCtl      = "ctl"
	programUtl      = "utl"
	programProxy    = "-proxy"
	programEmbedded = "-embedded"
)

// buildProgram builds a program of detcd or etcd into o.dir, and returns its path.
func (o options) buildProgram(ctx context.Context, server, program string) (string, error) {
	dir := "."
	args := []string{"-modfile=etcd.mod", "go.etcd.io/etcd/etcd" + program + "/v3"}
	switch {
	case server == nameDetcd:
		dir = "../.."
		args = []string{"-tags=grpcnotrace", "./cmd/detcd" + program} // as make builds it
	case program == programServer:
		args[1] = "go.etcd.io/etcd/server/v3"
	}
	if program == programEmbedded { // its files belong to no module, and use that of dir
		source, err := filepath.Abs(filepath.Join("testdata", "embedded"))
		if err != nil {
			return "", err
		}
		args[1] = filepath.Join(source, "main.go")
		args = append(args, filepath.Join(source, server+".go"))
	}
	out := filepath.Join(o.dir, server+program)
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-o", out}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // as in the releases of both
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build %s: %w\n%s", strings.Join(args, " "), err, text)
	}
	return out, nil
}

// findProgram returns the program in the directory of a contender's server, or else builds it.
func (o options) findProgram(ctx context.Context, c contender, program string) (string, error) {
	server, err := exec.LookPath(c.binary)
	if err != nil {
		return "", err
	}
	name := nameDetcd
	if c.name == nameEtcd {
		name = nameEtcd
		if program == programProxy { // etcd contains it
			return server, nil
		}
	}
	path, err := filepath.Abs(filepath.Join(filepath.Dir(server), name+program))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err == nil || c.name == nameBaseline {
		return path, err
	}
	fmt.Fprintf(os.Stderr, "building %s%s, which is not beside %s\n", name, program, server)
	return o.buildProgram(ctx, name, program)
}

// findPrograms returns the paths that the scenarios need, by contender and program.
func (o options) findPrograms(
	ctx context.Context, scenarios []scenario,
) (all map[string]map[string]string, err error) {
	all = map[string]map[string]string{}
	for _, c := range o.contenders() {
		paths := map[string]string{}
		all[c.name] = paths
		for _, sc := range scenarios {
			for _, program := range sc.programs {
				if paths[program] == "" && err == nil {
					paths[program], err = o.findProgram(ctx, c, program)
				}
			}
		}
	}
	return all, err
}
