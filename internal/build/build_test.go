package build

import (
	"runtime/debug"
	"testing"
)

func TestRevision(t *testing.T) {
	built := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: module, Version: version}, Settings: settings}
	}
	// within is a program of somebody else's, whose own commit says nothing of detcd.
	within := func(version string) *debug.BuildInfo {
		return &debug.BuildInfo{
			Main: debug.Module{Path: "example.com/theirs", Version: "v9.9.9"}, Deps: []*debug.Module{{Path: module, Version: version}},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "99999999"}},
		}
	}
	full := debug.BuildSetting{Key: "vcs.revision", Value: "3dffe04aa0e1c9d9a0c6bd0e2e0f6f0bd2a3c1d4"}
	for _, c := range []struct {
		set  string
		info *debug.BuildInfo
		want string
	}{
		{"abc1234-dirty", built("(devel)", full), "abc1234-dirty"},
		{"", built("(devel)", full), "3dffe04"},
		{"", built("(devel)", full, debug.BuildSetting{Key: "vcs.modified", Value: "true"}), "3dffe04-dirty"},
		{"", built("v0.1.1-0.20261129160000-3dffe04abcde"), "3dffe04"},
		{"", built("v0.1.0"), "v0.1.0"},
		{"", built("(devel)"), "unknown"},
		{"", nil, "unknown"},
		{"", within("v0.3.0"), "v0.3.0"},
		{"", within("v0.1.1-0.20261129160000-3dffe04abcde"), "3dffe04"},
	} {
		if got := revision(c.set, c.info); got != c.want {
			t.Errorf("%q, %+v: %s, want %s", c.set, c.info, got, c.want)
		}
	}
}
