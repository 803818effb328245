// Command detcd-proxy contains the proxies of `detcd grpc-proxy` and `detcd gateway`. It is a
// separate binary, as the gateway is etcd's and links all of etcd's server, which would cost each
// member memory and startup time.
//
// The gRPC proxy forwards each call by itself, with the caller's metadata. It has no cache and
// merges no watches: a shared result would be authorized only once, and could be stale.
package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/server/v3/etcdmain"
)

const usage = `detcd-proxy contains two proxies. detcd runs it for these commands.

Usage:

  detcd grpc-proxy start [flags]
    Start a gRPC proxy, which forwards each call to a member.

  detcd gateway start [flags]
    Start a TCP proxy, which forwards connections to the members.

Add --help after start to list the flags.
`

func main() {
	switch {
	case len(os.Args) > 2 && os.Args[1] == "gateway" && os.Args[2] == "start":
		etcdmain.Main(os.Args)
	case len(os.Args) > 2 && os.Args[1] == "grpc-proxy" && os.Args[2] == "start":
		command := newStartCommand()
		command.SetArgs(os.Args[3:])
		if command.Execute() != nil { // it has printed the error
			os.Exit(1)
		}
	default:
		fmt.Fprint(os.Stderr, usage)
		if last := os.Args[len(os.Args)-1]; last != "--help" && last != "-h" {
			os.Exit(2)
		}
	}
}

func newStartCommand() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:          "start",
		Short:        "Start a gRPC proxy, which forwards each call with the caller's credentials",
		Annotations:  map[string]string{cobra.CommandDisplayNameAnnotation: "detcd grpc-proxy start"},
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.complete(c.Flags()); err != nil {
				return err
			}
			return run(&o)
		},
	}
	o.register(c.Flags())
	return c
}
