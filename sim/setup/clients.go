package setup

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/sim/client/rpcclient"
	"github.com/detcd/detcd/sim/world/prng"
)

// pickReadAfterWrite adds two reading clients in some runs. They use any member, which conflicts
// with Asked.
func (se *Setup) pickReadAfterWrite() {
	se.ReadAfterWrite = prng.New(se.Seed, "echoes").Permille(300) && se.Asked == 0 && se.Members > 1
}

// pickUsers enables users and roles in some runs.
func (se *Setup) pickUsers() {
	s := prng.New(se.Seed, "users 1307")
	se.Users = s.Permille(200)
	if !se.Users {
		return
	}
	se.TokenTTL = 300 * time.Second
	if s.Permille(300) {
		se.TokenTTL = s.Duration(10*time.Second, 60*time.Second)
	}
	se.SignedTokens = s.Permille(300)
}

// HTTP2Setup configures calls over HTTP/2.
type HTTP2Setup struct {
	// Lines is the number of connections to a member, shared by all clients. 0 bypasses HTTP/2.
	Lines int
	// Cut is the permille of reads and writes that are split.
	Cut    int
	Client rpcclient.Config
	Server frontend.Config
}

// pickHTTP2 sends calls over HTTP/2 in some runs.
func (se *Setup) pickHTTP2() {
	s := prng.New(se.Seed, "posts 7456")
	if !s.Permille(200) {
		return
	}
	se.HTTP2Calls = HTTP2Setup{Lines: 1 + s.Weighted([]int{6, 2, 1}),
		Cut:    []int{0, 100, 600}[s.Intn(3)],
		Client: rpcclient.Config{Window: []int{0, 20_000, 2000, 300}[s.Intn(4)], Frame: []int{0, 3000, 200}[s.Intn(3)], EndApart: s.Permille(300)}}
	if rng := prng.New(se.Seed, "forms"); rng.Permille(700) {
		se.HTTP2Calls.Client.Forms = 1 + rng.Below(1<<20)
	}
	// Restarts exercise graceful connection shutdown.
	if rng := s.Branch("goodbyes"); rng.Permille(400) {
		se.Faults["restart"] = rng.Duration(4*time.Second, 20*time.Second)
	}
	h := &se.HTTP2Calls.Server.Config
	// A window of 1 selects the minimum.
	h.StreamWindow, h.ConnWindow = []int{0, 1}[s.Intn(2)], []int{0, 1, 1, 1}[s.Intn(4)]
	h.MaxOutput = []int{0, 20_000, 300}[s.Intn(3)]
	if s.Permille(300) {
		h.PingAfter = s.Duration(time.Second, 10*time.Second)
	}
	se.Scaled = append(se.Scaled, fmt.Sprintf("calls over HTTP/2, %d connections per member", se.HTTP2Calls.Lines))
}

// RoughSetup configures interleaved calls and misbehaving clients. With the zero value, a call runs
// right after the turn that woke it, and its client reads everything immediately.
type RoughSetup struct {
	// On delays and interleaves calls, and sends responses in pieces.
	On bool
	// MorePermits is the number of permits for long work, beyond the first.
	MorePermits int
	// Stalls is the permille of reads at which a client stalls briefly.
	Stalls int
	// Quits is the permille of calls that the client cancels at some step.
	Quits int
	// Copying, if not 0, makes one client in so many need contiguous responses, as with JSON.
	Copying int
}

// pickInterleaving enables RoughSetup in half of the runs. In most of them, ordinary ranges count
// as long work.
func (se *Setup) pickInterleaving() {
	s := prng.New(se.Seed, "rough")
	if !s.Permille(500) {
		return
	}
	se.Rough = RoughSetup{On: true, MorePermits: s.Weighted([]int{2, 1}), Stalls: []int{0, 20, 200}[s.Intn(3)],
		Quits: []int{0, 10, 60}[s.Intn(3)], Copying: []int{0, 2, 5}[s.Intn(3)]}
	if s.Permille(800) {
		se.Limits.LongWorkBytes = 1 << (3 * s.Intn(5))
	}
	se.Scaled = append(se.Scaled, fmt.Sprintf("interleaved calls, long work from %d bytes", se.Limits.LongWorkBytes))
}
