package node

import (
	"github.com/detcd/detcd/node/core"
	"strings"
	"testing"
	"time"
)

func TestLimits_WhatCanNotWorkIsRefused(t *testing.T) {
	for want, set := range map[string]func(*core.Config){
		"negative":                          func(c *core.Config) { c.Limits.ReadRounds = -1 },
		"below the message size of 1048576": func(c *core.Config) { c.Limits.AppendsInFlightBytes = 1000 },
		"exceed the deduplication limit":    func(c *core.Config) { c.Limits.BatchesInFlight = 513 },
		"the peers' limits of 1024":         func(c *core.Config) { c.Limits.LeaseOpsPerMessage = 1025 },
		"the peers' limits of 1024 and":     func(c *core.Config) { c.Limits.LeaseSpan = 257 },
		"too large for a message":           func(c *core.Config) { c.ChunkBytes = 1 << 30 },
	} {
		c := core.Config{ID: 1, ClusterID: 1}
		if _, err := c.WithDefaults(); err != nil {
			t.Fatal(err)
		}
		set(&c)
		if _, err := c.WithDefaults(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error with %q, got %v", want, err)
		}
	}
}

// The disks of both followers hang. They still answer heartbeats, so the leader leads on, and clients give up and try again.
func TestLimits_ALogThatNobodyCanCommitStopsGrowing(t *testing.T) {
	const most = 50
	value := strings.Repeat("x", 1000)
	c := newCluster(t, 3, func(c *core.Config) { c.RequestTimeout, c.Limits.UncommittedBytes = time.Second, most*len(value) })
	l := c.elect(1)
	c.run(time.Second)
	for _, f := range c.members[1:] {
		f.stall(41 * time.Second)
	}
	committed := l.member.log.LastIndex()
	for range 20 {
		for range 10 {
			l.propose(put(value, 0))
		}
		c.run(2 * time.Second)
	}
	if n := l.member.log.LastIndex() - committed; l.member.env.Role() != core.Leader || n < most/2 || n > most {
		t.Errorf("the member is a %v, with %d entries that are not committed, want up to %d", l.member.env.Role(), n, most)
	}
	for _, f := range c.members[1:] {
		f.stall(0)
	}
	c.run(2 * time.Second)
	l.apply(put("a", 0))
}
