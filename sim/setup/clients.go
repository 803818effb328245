package setup

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/rpcclient"
)

// pickReadAfterWrite has two more clients in some of the runs. They go to any member, so not where some must not be asked.
func (c *Setup) pickReadAfterWrite() {
	c.Echoes = prng.New(c.Seed, "echoes").Permille(300) && c.Asked == 0 && c.Members > 1
}

// pickUsers has users and roles in some of the runs.
func (c *Setup) pickUsers() {
	s := prng.New(c.Seed, "users 1307")
	if c.Users = s.Permille(200); !c.Users {
		return
	}
	c.TokenTTL = 300 * time.Second
	if s.Permille(300) {
		c.TokenTTL = s.Duration(10*time.Second, 60*time.Second)
	}
	c.SignedTokens = s.Permille(300)
}

// PostSetup is how calls go as bytes.
type PostSetup struct {
	// Lines is how many connections all clients have to a member. 0: calls go as they are.
	Lines int
	// Cut is how many of 1,000 reads and writes come in several pieces.
	Cut    int
	Client rpcclient.Config
	Server rpc.Config
}

// pickHTTP2 has calls go as bytes in some of the runs.
func (c *Setup) pickHTTP2() {
	s := prng.New(c.Seed, "posts 7456")
	if !s.Permille(200) {
		return
	}
	c.Posts = PostSetup{Lines: 1 + s.Weighted([]int{6, 2, 1}), Cut: []int{0, 100, 600}[s.Intn(3)],
		Client: rpcclient.Config{Window: []int{0, 20_000, 2000, 300}[s.Intn(4)], Frame: []int{0, 3000, 200}[s.Intn(3)], EndApart: s.Permille(300)}}
	if rng := s.Branch("goodbyes"); rng.Permille(400) { // connections end in good order where members do
		c.Faults["restart"] = rng.Duration(4*time.Second, 20*time.Second)
	}
	h := &c.Posts.Server.Config
	h.StreamWindow, h.ConnWindow = []int{0, 1}[s.Intn(2)], []int{0, 1, 1, 1}[s.Intn(4)] // 1 is as small as can be
	h.MaxOutput = []int{0, 20_000, 300}[s.Intn(3)]
	if s.Permille(300) {
		h.PingAfter = s.Duration(time.Second, 10*time.Second)
	}
	c.Scaled = append(c.Scaled, fmt.Sprintf("calls go as bytes, over %d connections to a member", c.Posts.Lines))
}

// RoughSetup is how calls are carried, and how rough their clients are. With the zero value a call
// runs as soon as the turn is over that has woken it, and its client takes all that it is sent.
type RoughSetup struct {
	// On: calls run late and in the middle of each other, and their answers leave in pieces.
	On bool
	// MorePlaces is how many places for long work there are beside the first.
	MorePlaces int
	// Stalls is how often, in a thousand, a client takes nothing for a moment.
	Stalls int
	// Quits is how many calls of a thousand lose their client at one of their steps.
	Quits int
	// Copying, unless 0, has one client in so many want its answers in one piece, as with JSON.
	Copying int
}

// pickInterleaving makes half of all runs rough. In most of them ordinary lists are long work.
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
	c.Scaled = append(c.Scaled, fmt.Sprintf("rough clients, long work from %d bytes", c.Limits.LongWork))
}
