package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// proxyProgram contains the proxies, and is installed beside detcd. See cmd/detcd-proxy.
const proxyProgram = "detcd-proxy"

// isProxy reports whether the arguments select one of the proxies.
func isProxy(args []string) bool {
	return len(args) > 0 && slices.Contains([]string{"grpc-proxy", "gateway"}, args[0])
}

// runProxy replaces this process with proxyProgram. On Unix it returns only on failure.
func runProxy(args, environ []string, stderr io.Writer) int {
	path, err := findProxy()
	if err != nil {
		fmt.Fprintf(stderr, "detcd %s requires %s in detcd's directory or in PATH. Install it "+
			"from a package or archive, or run `go install "+
			"github.com/detcd/detcd/cmd/%s@latest`.\n", args[0], proxyProgram, proxyProgram)
		return exitFailed
	}
	code, err := execProgram(path, args, environ)
	if err != nil {
		fmt.Fprintf(stderr, "detcd %s: %v\n", args[0], err)
		return exitFailed
	}
	return code
}

func findProxy() (string, error) {
	if exe, err := os.Executable(); err == nil {
		if resolved, err := filepath.EvalSymlinks(exe); err == nil {
			exe = resolved
		}
		// LookPath adds .exe on Windows.
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(exe), proxyProgram)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(proxyProgram)
}
