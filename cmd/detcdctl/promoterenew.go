package main

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/inspectpb"
)

const renewInterval = time.Second

// renewal keeps a promotion from expiring while the command runs.
type renewal struct {
	deadline time.Duration
	// renewedAt is when the cluster last answered a renewal; zero: none was tried.
	renewedAt time.Time
}

func (r *renewal) renewing() bool { return !r.renewedAt.IsZero() }

// lostContact ends the command, which would otherwise have a returning shadow freeze the source.
func (r *renewal) lostContact() bool { return r.renewing() && time.Since(r.renewedAt) > r.deadline }

// renew sends a renewal if one is due. A refusal needs no action: either the promotion is over,
// which the status shows, or the cluster is too old for renewals.
func (p *promotion) renew() {
	if !promoting(p.status) || time.Since(p.renewedAt) < renewInterval || p.lostContact() {
		return
	}
	err := p.command(&inspectpb.ShadowCommand{
		Action: inspectpb.ShadowCommand_RENEW, DeadlineMs: p.deadline.Milliseconds()})
	if err == nil || errors.As(err, new(errRefused)) || !p.renewing() {
		p.renewedAt = time.Now()
	}
}
