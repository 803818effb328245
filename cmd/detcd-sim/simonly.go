//go:build wasm || detcd_simonly

package main

import (
	"errors"
	"io"
)

// WebAssembly has no sockets or processes for these commands. The mutant runner leaves them out by
// the tag, as they would slow each of its builds.

var errSimOnly = errors.New("this build only runs the simulator; use a native build without tags")

func serveCommand([]string, io.Writer) error  { return errSimOnly }
func replayCommand([]string, io.Writer) error { return errSimOnly }
