package setup

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/rpcclient"
)

// pickReadAfterWrite adds two reading clients in some runs. They use any member, which conflicts
// with Asked.
func (c *Setup) pickReadAfterWrite() {
	c.Echoes = prng.New(c.Seed, "echoes").Permille(300) && c.Asked == 0 && c.Members > 1
}

// pickUsers enables users and roles in some runs.
func (c *Setup) pickUsers() {
	s := prng.New(c.Seed, "users 1307")
	c.Users = s.Permille(200)
	if !c.Users {
		return
	}
	c.TokenTTL = 300 * time.Second
	if s.Permille(300) {
		c.TokenTTL = s.Duration(10*time.Second, 60*time.Second)
	}
	c.SignedTokens = s.Permille(300)
}

// PostSetup configures calls over HTTP/2.
type PostSetup struct {
	// Lines is the number of connections to a member, shared by all clients. 0 bypasses HTTP/2.
	Lines int
	// Cut is the permille of reads and writes that are split.
	Cut    int
	Client rpcclient.Config
	Server rpc.Config
}

// pickHTTP2 sends calls over HTTP/2 in some runs.
func (c *Setup) pickHTTP2() {
	s := prng.New(c.Seed, "posts 7456")
	if !s.Permille(200) {
		return
	}
	c.Posts = PostSetup{Lines: 1 + s.Weighted([]int{6, 2, 1}), Cut: []int{0, 100, 600}[s.Intn(3)],
		Client: rpcclient.Config{Window: []int{0, 20_000, 2000, 300}[s.Intn(4)], Frame: []int{0, 3000, 200}[s.Intn(3)], EndApart: s.Permille(300)}}
	// restarts exercise graceful connection shutdown
	if rng := s.Branch("goodbyes"); rng.Permille(400) {
		c.Faults["restart"] = rng.Duration(4*time.Second, 20*time.Second)
	}
	h := &c.Posts.Server.Config
	// 1 selects the minimum
	h.StreamWindow, h.ConnWindow = []int{0, 1}[s.Intn(2)], []int{0, 1, 1, 1}[s.Intn(4)]
	h.MaxOutput = []int{0, 20_000, 300}[s.Intn(3)]
	if s.Permille(300) {
		h.PingAfter = s.Duration(time.Second, 10*time.Second)
	}
	c.Scaled = append(c.Scaled, fmt.Sprintf("calls over HTTP/2, %d connections per member", c.Posts.Lines))
}

// RoughSetup configures interleaved calls and misbehaving clients. With the zero value, a call runs
// right after the turn that woke it, and its client reads everything immediately.
type RoughSetup struct {
	// On delays and interleaves calls, and sends responses in pieces.
	On bool
	// MorePlaces is the number of permits for long work, beyond the first.
	MorePlaces int
	// Stalls is the permille of reads at which a client stalls briefly.
	Stalls int
	// Quits is the permille of calls that the client cancels at some step.
	Quits int
	// Copying, if not 0, makes one client in so many need contiguous responses, as with JSON.
	Copying int
}

// pickInterleaving enables RoughSetup in half of the runs. In most of them, ordinary ranges count
// as long work.
func (c *Setup) pickInterleaving() {
	s := prng.New(c.Seed, "rough")
	if !s.Permille(500) {
		return
	}
	c.Rough = RoughSetup{On: true, MorePlaces: s.Weighted([]int{2, 1}), Stalls: []int{0, 20, 200}[s.Intn(3)],
		Quits: []int{0, 10, 60}[s.Intn(3)], Copying: []int{0, 2, 5}[s.Intn(3)]}
	if s.Permille(800) {
		c.Limits.LongWork = 1 << (3 * s.Intn(5))
	}
	c.Scaled = append(c.Scaled, fmt.Sprintf("interleaved calls, long work from %d bytes", c.Limits.LongWork))
}
