package main

import (
	"context"
	"time"
)

// idleLoad measures the CPU time of members that have no clients: the cost of their timers and
// heartbeats.
type idleLoad struct{ measure, settle time.Duration }

func (idleLoad) kind() string              { return "idle" }
func (idleLoad) label() string             { return "no clients" }
func (l idleLoad) duration() time.Duration { return l.measure }

// prepare waits until the work that follows a start is done.
func (l idleLoad) prepare(ctx context.Context, _ *cluster) error {
	sleep(ctx, l.settle)
	return ctx.Err()
}

func (l idleLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	started()
	begin := time.Now()
	before, err := c.exactCPU()
	if err != nil {
		return nil, err
	}
	sleep(ctx, l.measure)
	after, err := c.exactCPU()
	if err != nil {
		return nil, err
	}
	perSecond := time.Duration(float64(after-before) / time.Since(begin).Seconds())
	return []figure{timeFigure("CPU/s of all members", perSecond, "CPU")}, nil
}

func (c *cluster) exactCPU() (sum time.Duration, _ error) {
	for _, pid := range c.pids() {
		cpu, err := exactCPU(pid)
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}
