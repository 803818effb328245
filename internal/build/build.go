// Package build identifies the running build of detcd. Clients instead see the version of etcd
// whose API it matches.
//
// Concurrency: all functions may be called by any goroutine.
package build

import (
	"runtime/debug"
	"strings"
	"sync"
)

// Version is detcd's own version. The Makefile reads it here, for packages and images.
const Version = "0.5.0"

// module is detcd's module path, which identifies it in programs that embed it.
const module = "github.com/detcd/detcd"

// commit is set by the Makefile. Other builds use Go's build information.
var commit string

// Commit returns the commit that detcd was built from, if known.
var Commit = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return revision(commit, info)
})

// revision returns the binary's commit. It prefers the Makefile's override, then the VCS revision
// from go build, then the module version. Only the last is available after go install
// MODULE@VERSION, and in programs that embed detcd.
func revision(override string, info *debug.BuildInfo) string {
	switch {
	case override != "":
		return override
	case info == nil:
		return "unknown"
	}
	if info.Main.Path != module {
		for _, d := range info.Deps {
			if d.Path == module {
				return revisionFromVersion(d.Version)
			}
		}
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if full := settings["vcs.revision"]; len(full) >= 7 {
		if settings["vcs.modified"] == "true" {
			return full[:7] + "-dirty"
		}
		return full[:7]
	}
	return revisionFromVersion(info.Main.Version)
}

// revisionFromVersion parses v0.1.1-0.20261129160000-3dffe04abcde, or v0.1.0 for a tag.
func revisionFromVersion(v string) string {
	if i := strings.LastIndexByte(v, '-'); i >= 0 && len(v)-i-1 == 12 {
		return v[i+1 : i+8]
	}
	if v != "" && v != "(devel)" {
		return v
	}
	return "unknown"
}
