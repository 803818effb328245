package main

import (
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strings"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/detcd/detcd/internal/build"
)

// printVersion starts with the line that scripts look for: the etcd version that the API matches.
func printVersion(w io.Writer, program string) {
	fmt.Fprintf(w, "etcd Version: %s\n", version.Version)
	fmt.Fprintf(w, "Git SHA: %s\n", build.Commit())
	fmt.Fprintf(w, "Go Version: %s\n", runtime.Version())
	fmt.Fprintf(w, "Go OS/Arch: %s/%s\n", runtime.GOOS, runtime.GOARCH)
	label := "detcd Version"
	if invokedAsEtcd(program) {
		label = "detcd Build" // scripts grep for "etcd Version", and expect one line
	}
	fmt.Fprintf(w, "%s: %s\n", label, build.Version)
}

// invokedAsEtcd reports whether the server was started under etcd's name. Its output is then read
// by programs that were written for etcd, even on a terminal, which containers often have.
func invokedAsEtcd(program string) bool {
	return strings.TrimSuffix(filepath.Base(program), ".exe") == "etcd"
}
