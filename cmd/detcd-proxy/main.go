// Command detcd-proxy is etcd's two proxies, as `detcd grpc-proxy` and `detcd gateway` run them. It
// is a program of its own, as all of etcd's server comes with them: within detcd that would cost
// each member memory, and time at its start.
package main

import (
	"fmt"
	"os"
	"slices"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

const usage = `detcd-proxy contains etcd's proxies. detcd runs it for these commands.

Usage:

  detcd grpc-proxy start [flags]
    Start a gRPC proxy, which coalesces watches and caches serializable reads.

  detcd gateway start [flags]
    Start a TCP proxy, which forwards connections to the members.

Add --help after start to list the flags.
`

func main() {
	if len(os.Args) < 2 || !slices.Contains([]string{"grpc-proxy", "gateway"}, os.Args[1]) { // with anything else, etcd's server would start
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	etcdmain.Main(os.Args)
}
