package main

import (
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// viewFlags control how blame, history and restore show values.
type viewFlags struct {
	show.View
	decode *pflag.Flag
}

func (f *viewFlags) register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.Decode, "decode", false,
		"decode JSON and Kubernetes objects, and truncate large values (default: "+
			"true on a terminal)")
	fs.BoolVar(&f.Secrets, "show-secrets", false,
		"reveal secrets; implies --decode, unless --decode=false is given")
	fs.BoolVar(&f.Full, "full", false,
		"like --decode, but without truncation and with managedFields")
	f.decode = fs.Lookup("decode")
}

// decodeRequested reports whether any flag requests decoded values.
func (f viewFlags) decodeRequested() bool { return f.Decode || f.Secrets || f.Full }

// view returns the options for showing values. A terminal on stdout suffices to decode them, even
// if stderr is redirected.
func (a *app) view(f viewFlags) show.View {
	if !f.decode.Changed {
		f.Decode = f.decodeRequested() || a.terminal || isTerminal(a.stdout)
	}
	return f.View
}
