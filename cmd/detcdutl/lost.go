package main

import (
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/statemachine"
)

// dropFlag lets a command go on where values are lost.
func dropFlag(f *pflag.FlagSet, drop *bool) {
	f.BoolVar(drop, "drop-lost-keys", false,
		"delete keys whose values are corrupt, and compact the affected history")
}

// tellLost names each lost value in a line that begins with a word.
func tellLost(out io.Writer, word string, loss *statemachine.Loss) {
	for _, v := range loss.Values {
		what := "an older value of key"
		if v.Present {
			what = "key"
		}
		fmt.Fprintf(out, "%s: %s %q, written at revision %d\n", word, what, v.Key, v.Revision.Main)
	}
}

// tellDropped says what --drop-lost-keys has done.
func tellDropped(out io.Writer, loss *statemachine.Loss) {
	if loss.Any() {
		tellLost(out, "DROPPED", loss)
		fmt.Fprintf(out, "History before revision %d was compacted, because it contains lost "+
			"values.\n", loss.Compact)
	}
}
