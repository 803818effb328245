//go:build !wasm || detcd_replay

package detcdtest

import _ "unsafe" // for go:linkname

// Every watch stream of clientv3 selects on this channel, which is never closed. As it is created
// outside any bubble, synctest does not count that wait as blocked, and the clock stops. A nil
// channel is never ready either, and belongs to no bubble.
//
// If clientv3 renames the variable, this has no effect, and TestWatch_LetsTheClockAdvance fails.
//
//go:linkname watchNeverDone go.etcd.io/etcd/client/v3.valCtxCh
var watchNeverDone chan struct{}

func init() { watchNeverDone = nil }
