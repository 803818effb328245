//go:build !js

// Command detcd-playground is the playground's simulator. Its js build is the page's web worker
// (main_js.go). The native commands are:
//
//	detcd-playground replay ADDRESS   replays a playground URL up to its time
//	detcd-playground data FOLDER      writes the page's data files
//	detcd-playground record           regenerates the recordings
//
// The last two must run in the repository's root.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
	"github.com/detcd/detcd/sim/playground/recording"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "detcd-playground:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("usage: detcd-playground replay [-json] ADDRESS, data FOLDER, or record")

func run(args []string, out io.Writer) error {
	switch {
	case len(args) > 1 && args[0] == "replay":
		return replay(args[1:], out)
	case len(args) == 2 && args[0] == "data":
		return writeData(".", args[1])
	case len(args) == 1 && args[0] == "record":
		return recordAll(".")
	}
	return errUsage
}

func replay(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("detcd-playground replay", flag.ContinueOnError)
	asJSON := flags.Bool("json", false, "print all events as JSON")
	toEnd := flags.Bool("to-end", false, "run to the end of the scene, ignoring the time in the URL")
	stopAt := flags.Uint64("at", 0, "`step` to break at, under detcd-sim debug")
	if flags.Parse(args) != nil || flags.NArg() != 1 {
		return errUsage
	}
	address, err := play.ReadAddress(flags.Arg(0))
	if err == nil && *toEnd {
		address.Moment, err = play.End(address)
	}
	if err != nil {
		return err
	}
	chunk, err := play.Record(address, *stopAt)
	if err != nil {
		return err
	}
	if *asJSON {
		return json.NewEncoder(out).Encode(chunk)
	}
	_, err = fmt.Fprintf(out, "%sfingerprint=%s\n", recording.Transcript(chunk), chunk.Fingerprint)
	return err
}
