package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// A promotion is one run of follow promote or follow abort. The state is in the cluster, so a run
// resumes from the current phase.
type promotion struct {
	*shadow
	app  *app
	yes  bool
	bump int64
	// stopped are the members of --stopped that have yet to be attested.
	stopped []string
	renewal

	// sourceMayBeFrozen also covers a freeze by an earlier run.
	sourceMayBeFrozen bool
	// confirmedStep is the step (ShadowStatus.Step) that the operator has confirmed, or 0.
	confirmedStep uint64
	// input receives the next line of stdin. It is nil if no read is pending.
	input chan string
	// The step and the wait reason that were printed last.
	printedStep       uint64
	printedWaitReason string
}

// promotePollInterval is short because clients cannot write during a promotion.
const promotePollInterval = 100 * time.Millisecond

// runner adapts promote, force or abort for withShadow. A signal cancels the action, with advice on
// resuming.
func (p *promotion) runner(action func(*promotion) error) func(*shadow) error {
	return func(s *shadow) error {
		if s.status.GetPhase() == "none" {
			return errors.New("this cluster is not a shadow: its members were not started with --follow")
		}
		if f := p.app.printer.Format(); f != "simple" && f != "json" {
			return failure{exitBadFeature, show.ErrFormat{Format: f}}
		}
		signalled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		stopCancel := context.AfterFunc(signalled, s.prober.cancel)
		defer stopCancel()
		p.shadow, p.sourceMayBeFrozen = s, mayBeFrozen(s.status)
		err := action(p)
		switch {
		case err != nil && signalled.Err() != nil:
			return fail(exitInterrupted, "interrupted. %s", p.resumeAdvice())
		case err == nil && !p.app.printer.Simple():
			return p.app.print(show.Shadow(p.status, time.Now()))
		}
		return err
	}
}

func mayBeFrozen(s *inspectpb.ShadowStatus) bool {
	return isPromoting(s) || s.GetPhase() == "thawing"
}

func isPromoting(s *inspectpb.ShadowStatus) bool {
	phase := s.GetPhase()
	return phase == "freezing" || phase == "frozen" || phase == "silent" || phase == "confirmed"
}

// resumeAdvice describes the state after an incomplete run.
func (p *promotion) resumeAdvice() string {
	if !p.sourceMayBeFrozen {
		return "Nothing was changed."
	}
	return fmt.Sprintf("The source may still be frozen and reject writes. `%[1]s follow "+
		"status` shows the phase. `%[1]s follow promote` resumes the promotion, and `%[1]s "+
		"follow abort` aborts it. Otherwise it expires at its deadline.", p.app.name)
}

// promote starts a promotion, unless one is in progress, and drives it to completion.
func (p *promotion) promote() error {
	if p.status.GetPhase() != "promoted" {
		if err := p.checkCanPrompt(); err != nil { // fail before freezing the source
			return err
		}
	}
	started := false
	return p.pollUntilDone(func() (done bool, _ error) {
		started = started || isPromoting(p.status)
		p.renew()
		s := p.status
		if isPromoting(s) {
			p.printStep()
		}
		switch {
		case s.GetPhase() == "promoted" && !started:
			return true, p.reportEarlierPromotion()
		case s.GetPhase() == "promoted":
			p.printStep()
			return true, nil
		case !isPromoting(s) && s.GetCancelled() != "" && (started || s.GetPhase() == "thawing"):
			return true, p.cancelledError()
		case len(p.stopped) > 0:
			return p.attest()
		case !started && len(s.GetObstacles()) > 0:
			return true, fmt.Errorf("the shadow cannot be promoted now:\n- %s",
				joinPlain(s.GetObstacles(), "\n- "))
		case !started:
			p.sourceMayBeFrozen = true
			err := p.sendDeadline(inspectpb.ShadowCommand_PROMOTE)
			started = err == nil
			return errors.As(err, new(rejectedError)), err
		case s.GetStopped() != "":
			return true, fmt.Errorf("the promotion failed, as the shadow has stopped following: %s. "+
				"The source accepts writes again once `%s follow status` shows the phase following",
				show.Plain(s.GetStopped()), p.app.name)
		case !isPromoting(s):
			return true, errors.New("the promotion was aborted by another client")
		case s.GetPhase() == "silent":
			return p.confirm(s.GetStep())
		}
		return false, nil
	})
}

// cancelledError explains why the shadow cancelled the promotion.
func (p *promotion) cancelledError() error {
	next := "The source is not frozen."
	if p.status.GetPhase() == "thawing" {
		next = "If the source is stopped, start it: the shadow thaws it, and you can promote again " +
			"without loss. If it is gone, use --force."
	}
	return fmt.Errorf("the promotion was cancelled: %s.\n%s",
		show.Plain(p.status.GetCancelled()), next)
}

// confirm sends the operator's confirmation. It is valid for one step only: if the source has come
// back since, it may come back again.
func (p *promotion) confirm(step uint64) (done bool, _ error) {
	if p.confirmedStep != step {
		err := p.prompt("Have all source processes exited, with automatic restarts " +
			"(systemd, kubelet) disabled?")
		if errors.Is(err, errPromptOutdated) {
			return false, nil
		}
		if err != nil {
			return true, err
		}
		p.confirmedStep = step
	}
	// A rejection means that the phase has changed, which the next poll shows.
	return false, p.sendCommand(&inspectpb.ShadowCommand{
		Action: inspectpb.ShadowCommand_CONFIRM, Step: step})
}

// force promotes without the source, after warning the operator of data loss.
func (p *promotion) force() error {
	switch p.status.GetPhase() {
	case "promoted":
		return p.reportEarlierPromotion()
	case "copying":
		return errors.New("the shadow cannot be promoted before its initial copy is complete")
	}
	p.print(show.ForcedPromotion(p.status, p.statuses, p.bump))
	if err := p.prompt("Is the source permanently stopped?"); err != nil {
		return err
	}
	p.sourceMayBeFrozen = true
	return p.pollUntilDone(func() (bool, error) {
		err := p.sendCommand(&inspectpb.ShadowCommand{
			Action: inspectpb.ShadowCommand_FORCE, BumpRevision: p.bump})
		if err == nil {
			p.printStep()
		}
		return err == nil || errors.As(err, new(rejectedError)), err
	})
}

// abort aborts a promotion, and waits until the source's alarm is cleared.
func (p *promotion) abort() error {
	started := false
	p.sourceMayBeFrozen = true // an earlier shadow may have left its alarm
	return p.pollUntilDone(func() (done bool, _ error) {
		if !started {
			err := p.sendCommand(&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_ABORT})
			if err != nil {
				return errors.As(err, new(rejectedError)), err
			}
			started = true
		}
		switch p.status.GetPhase() {
		case "thawing":
			p.printStep()
			return false, nil
		case "following":
			p.print("The promotion is aborted, and the source is not frozen.")
			return true, nil
		}
		return true, errors.New("another client has started a new promotion")
	})
}

// pollUntilDone calls step after each status refresh, until step returns done. An error without
// done may be transient, so it is only printed, as are the leader's errors.
func (p *promotion) pollUntilDone(step func() (done bool, _ error)) error {
	for err := error(nil); ; err = p.refresh() {
		done := errors.Is(err, errMultipleClusters)
		if err == nil {
			done, err = step()
		}
		if done {
			return err
		}
		if p.lostContact() {
			return fmt.Errorf("the promotion could not be renewed for %v. %s", p.deadline, p.resumeAdvice())
		}
		if p.prober.ctx.Err() == nil {
			p.printWaitReason(err)
		}
		select {
		case <-time.After(promotePollInterval):
		case <-p.prober.ctx.Done():
			return p.prober.ctx.Err()
		}
	}
}

func (p *promotion) printWaitReason(err error) {
	reason := show.Plain(p.status.GetTrouble())
	if err != nil {
		reason = err.Error()
	}
	if reason != "" && reason != p.printedWaitReason {
		p.print("Waiting: " + reason)
	}
	p.printedWaitReason = reason
}

// printStep describes the current phase, once per step.
func (p *promotion) printStep() {
	if step := p.status.GetStep(); step != p.printedStep {
		p.printedStep = step
		p.print(show.PromotionStep(p.status))
	}
}

// print writes a message for the operator. With JSON output it uses stderr, as stdout has only the
// final status.
func (p *promotion) print(text string) {
	out := p.app.stdout
	if !p.app.printer.Simple() {
		out = p.app.stderr
	}
	if text != "" {
		fmt.Fprintln(out, show.EscapeLines(text))
	}
}

func (p *promotion) checkCanPrompt() error {
	if !p.yes && p.app.stdinTerminal() == nil {
		return badArgs("stdin is not a terminal: pass --yes to confirm that the source stays stopped")
	}
	return nil
}

// errPromptOutdated ends a prompt when the promotion has changed. The operator must see that at
// once: there may be only seconds left to attest a stop.
var errPromptOutdated = errors.New("the promotion changed during the prompt")

// prompt fails unless the operator types yes.
func (p *promotion) prompt(question string) error {
	if err := p.checkCanPrompt(); err != nil || p.yes {
		return err
	}
	if p.input == nil || len(p.input) > 0 { // an answer to an outdated prompt is dropped
		input := make(chan string, 1)
		p.input = input
		go func() {
			line, _ := readLine(p.app.stdin) // unreadable input means no
			input <- strings.TrimSpace(line)
		}()
	}
	fmt.Fprintf(p.app.stderr, "%s Type yes: ", question)
	step := p.status.GetStep()
	for {
		select {
		case <-time.After(renewInterval):
			if p.renewing() {
				if err := p.refresh(); err == nil {
					p.renew()
				}
			}
			if p.status.GetStep() != step || p.lostContact() {
				fmt.Fprintln(p.app.stderr)
				return errPromptOutdated
			}
		case line := <-p.input:
			p.input = nil
			if !strings.EqualFold(line, "yes") {
				return fmt.Errorf("not confirmed, so the shadow stays read-only. %s", p.resumeAdvice())
			}
			return nil
		case <-p.prober.ctx.Done():
			fmt.Fprintln(p.app.stderr)
			return p.prober.ctx.Err()
		}
	}
}

// joinPlain escapes texts from the server, which may quote members' names, and joins them.
func joinPlain(texts []string, separator string) string {
	var escaped []string
	for _, text := range texts {
		escaped = append(escaped, show.Plain(text))
	}
	return strings.Join(escaped, separator)
}
