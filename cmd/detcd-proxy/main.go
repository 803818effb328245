// Command detcd-proxy contains etcd's two proxies, for `detcd grpc-proxy` and `detcd gateway`. It
// is a separate binary, as they link all of etcd's server, which would cost each member memory and
// startup time.
package main

import (
	"fmt"
	"os"
	"slices"

	"go.etcd.io/etcd/server/v3/etcdmain"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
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
	// or etcd's server would start
	if len(os.Args) < 2 || !slices.Contains([]string{"grpc-proxy", "gateway"}, os.Args[1]) {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	encoding.RegisterCodecV2(cancelCodec{encoding.GetCodecV2(proto.Name)})
	etcdmain.Main(os.Args)
}
