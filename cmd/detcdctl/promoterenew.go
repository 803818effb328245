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
	// renewedAt is when the cluster last responded to a renewal; zero before the first attempt.
	renewedAt time.Time
}

func (r *renewal) renewing() bool { return !r.renewedAt.IsZero() }

// lostContact reports whether renewals have failed for the whole deadline. The command must then
// exit: its retries would make a recovered shadow freeze the source.
func (r *renewal) lostContact() bool { return r.renewing() && time.Since(r.renewedAt) > r.deadline }

// renew sends a renewal if one is due. A refusal needs no action: either the promotion is over,
// which the status shows, or the cluster is too old for renewals.
func (p *promotion) renew() {
	if !isPromoting(p.status) || time.Since(p.renewedAt) < renewInterval || p.lostContact() {
		return
	}
	_ = p.sendDeadline(inspectpb.ShadowCommand_RENEW) // lostContact reports a lasting failure
}

// sendDeadline sends PROMOTE or RENEW. The first attempt starts the clock of lostContact.
func (p *promotion) sendDeadline(action inspectpb.ShadowCommand_Action) error {
	if !p.renewing() {
		p.renewedAt = time.Now()
	}
	err := p.sendCommand(&inspectpb.ShadowCommand{Action: action, DeadlineMs: p.deadline.Milliseconds()})
	if err == nil || errors.As(err, new(rejectedError)) {
		p.renewedAt = time.Now()
	}
	return err
}
