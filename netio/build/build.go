// Package build says which build of detcd runs. What clients see as the server's version is that of
// etcd, whose API is matched.
//
// Concurrency: all functions may be called by any goroutine.
package build

import (
	"runtime/debug"
	"strings"
	"sync"
)

// Version is detcd's own version. The Makefile reads it here, for packages and images.
const Version = "0.2.0-dev"

// module is detcd's, by which it is known within other programs.
const module = "github.com/detcd/detcd"

// commit is set by the Makefile. Whoever builds otherwise gets what Go writes into the binary.
var commit string

// Commit is the commit that detcd was built from, as far as that is known.
var Commit = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return revision(commit, info)
})

// revision is the commit that the binary was built from: what the Makefile set; else what go build
// found in the repository; else what the version of the module says, which is all that go install
// MODULE@VERSION knows, and a program that has detcd within it.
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

// revisionFromVersion reads v0.1.1-0.20261129160000-3dffe04abcde, or v0.1.0 for a tag.
func revisionFromVersion(v string) string {
	if i := strings.LastIndexByte(v, '-'); i >= 0 && len(v)-i-1 == 12 {
		return v[i+1 : i+8]
	}
	if v != "" && v != "(devel)" {
		return v
	}
	return "unknown"
}
