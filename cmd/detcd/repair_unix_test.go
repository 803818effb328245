//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The member is down when its operator runs this command, so it must not break the file as well.
func TestRepairCommand_WorksWithAnyConfigurationFile(t *testing.T) {
	for _, content := range []string{
		"name: m1\n", "name: m1", "name: m1\n# a comment", `{"name": "m1"}` + "\n",
	} {
		file := tempFile(t, content)
		// In place of detcd, echo prints the arguments that it would get.
		command := repairCommand("echo", []string{"--config-file", file})
		args, err := exec.Command("sh", "-c", command).Output()
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := input{args: strings.Fields(string(args))}.load(t)
		if err != nil || !cfg.RepairFromPeers || cfg.Name != "m1" {
			after, _ := os.ReadFile(file)
			t.Errorf("%q became %q: repair %t, name %q, error %v",
				content, after, cfg.RepairFromPeers, cfg.Name, err)
		}
	}
}
