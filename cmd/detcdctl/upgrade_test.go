package main

import (
	"strings"
	"testing"
)

func TestUpgrade_HoldsAndReleasesTheFormat(t *testing.T) {
	endpoints, _ := startMembers(t)
	u := undoing{t, endpoints[0], nil}
	for _, step := range []string{"begin", "begin", "finish", "finish"} {
		awaitOutput(t, "The data format is ", endpoints[0], "upgrade", step)
		status := u.ctl("endpoint", "status", "-w=fields")
		if strings.Contains(status, `"DowngradeEnabled" : true`) != (step == "begin") {
			t.Errorf("after %s:\n%s", step, status)
		}
	}
	awaitOutput(t, "the server is etcd", answering(t, nil), "upgrade", "begin")
}
