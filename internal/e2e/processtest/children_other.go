//go:build !linux

package processtest

import "os/exec"

func killOnParentExit(*exec.Cmd) {}

func adoptOrphans() {}

func killChildren() []string { return nil }
