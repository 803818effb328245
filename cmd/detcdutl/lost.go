package main

import (
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/statemachine"
)

// addDropFlag adds --drop-lost-keys, which lets a command continue despite lost values.
func addDropFlag(f *pflag.FlagSet, dropLost *bool) {
	f.BoolVar(dropLost, "drop-lost-keys", false,
		"delete keys whose values are corrupt, and compact the affected history")
}

// printLost prints a labeled line for each lost value.
func printLost(out io.Writer, label string, loss *statemachine.Loss) {
	for _, v := range loss.Values {
		description := "an older value of key"
		if v.Present {
			description = "key"
		}
		fmt.Fprintf(out, "%s: %s %q, written at revision %d\n", label, description, v.Key, v.Revision.Main)
	}
}

// printDropped prints the effects of --drop-lost-keys.
func printDropped(out io.Writer, loss *statemachine.Loss) {
	if loss.Any() {
		printLost(out, "DROPPED", loss)
		fmt.Fprintf(out, "History before revision %d was compacted, because it contains lost "+
			"values.\n", loss.Compact)
	}
}
