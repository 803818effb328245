//go:build !wasm && !detcd_simonly

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/sim"
)

const serveUsage = `Usage: detcd-sim serve [flags]

Serves a simulated cluster on loopback ports, by gRPC and JSON, to test a program in any
language. It runs in real time until interrupted, keeps nothing on disk, and prints each
fault and each failed call.

A host is a machine of your program. It has one port for each member, and its connections
fail together. The seed injects these faults, and so does a POST to the control port:

  /partition-host/HOST      delay all traffic of a host until /heal
  /disconnect/HOST          break its connections
  /drop-response/HOST       apply its next write, and break the connection
  /server-errors/HOST       fail some of its calls with etcd's errors
  /partition-member/MEMBER  cut m0, m1, ... or leader off from its peers
  /kill-member/MEMBER       end its process
  /pause-member/MEMBER      freeze it
  /restart-member/MEMBER    restart it gracefully
  /outage                   kill all members
  /compact                  discard all history
  /revoke-leases            end all leases early; not among the default faults
  /heal                     end all faults

The seeded faults also include latency, which delays each packet by up to 1 s.

Flags:
`

func serveCommand(args []string, out io.Writer) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return serve(ctx, args, out)
}

func serve(ctx context.Context, args []string, out io.Writer) error {
	o := sim.ServeOptions{HTTP1: serveJSON}
	set := flag.NewFlagSet("detcd-sim serve", flag.ContinueOnError)
	set.Usage = func() {
		fmt.Fprint(set.Output(), serveUsage)
		set.PrintDefaults()
	}
	set.Uint64Var(&o.Seed, "seed", 1, "the `seed` of the faults")
	set.IntVar(&o.Members, "members", 3, "`number` of members")
	hosts := set.String("hosts", "app", "comma-separated `names` of hosts")
	set.IntVar(&o.Port, "port", 0,
		"the control `port`, followed by those of the hosts; 0: free ports")
	faults := set.String("faults", "default",
		"comma-separated `kinds` of seeded faults, or default, all or none")
	set.Var(parse.DurationFlag(&o.For, 0), "for", "stop seeded faults after this `time`; 0: never")
	set.BoolVar(&o.Calls, "calls", false, "print successful calls, too")
	if err := parseFlags(set, args); err != nil {
		return err
	}
	o.Hosts = strings.Split(*hosts, ",")
	if *faults != "none" {
		o.Faults = strings.Split(*faults, ",")
	}
	return sim.Serve(ctx, o, out)
}
