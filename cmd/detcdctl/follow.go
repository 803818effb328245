package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

const followStatusHelp = `Show how a shadow stands: how far it is behind its source, when their
hashes were last equal, and what would keep a promotion from working.

It needs neither a majority nor the source. Name all members in --endpoints: each knows its own
quota only. The exit code is 1 if the shadow has stopped following.`

const followPromoteHelp = `Make a shadow take writes in its source's place:

1. The hashes are compared, and the source is frozen: its clients' writes fail from then on.
2. You stop all members of the source, and say that they stay stopped.
3. The shadow takes writes. Leases begin with their whole time.

The cluster does the work, and this command says each step. It can be given again after any failure.
Until step 3, "follow abort" calls the promotion off.

With --yes, step 3 comes as soon as the source refuses connections and has ended its streams.

--force is for a source that is gone. Its last writes may be lost.`

const followAbortHelp = `Call a promotion off, and wait until the source takes writes again.

The source's members must run for that: start them, if you have stopped them.`

// usualBump is more revisions than a source makes while its shadow lags.
const usualBump = 1_000_000_000

func (a *app) followCommand() *cobra.Command {
	status := &cobra.Command{
		Use: "status", Short: "Show how a shadow stands", Long: followStatusHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.withShadow(cmd, a.followStatus) },
	}
	abort := &cobra.Command{
		Use: "abort", Short: "Call a promotion off", Long: followAbortHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withShadow(cmd, (&promotion{app: a}).by((*promotion).abort))
		},
	}
	return parent("follow", "Look at a shadow of another cluster, and promote it",
		status, a.promoteCommand(), abort)
}

func (a *app) promoteCommand() *cobra.Command {
	p, force := &promotion{app: a}, false
	c := &cobra.Command{
		Use: "promote [options]", Short: "Make a shadow take writes in its source's place",
		Long: followPromoteHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case !force && cmd.Flags().Changed("bump-revision"):
				return badArgs("--bump-revision goes with --force: else the revisions just go on")
			case p.bump < 1:
				return badArgs("--bump-revision must be 1 at least")
			case force:
				return a.withShadow(cmd, p.by((*promotion).force))
			}
			return a.withShadow(cmd, p.by((*promotion).promote))
		},
	}
	c.Flags().BoolVar(&p.yes, "yes", false,
		"do not ask: your word that the source, once stopped, stays stopped")
	c.Flags().BoolVar(&force, "force", false, "promote at once, without the source")
	c.Flags().Int64Var(&p.bump, "bump-revision", usualBump,
		"with --force: how many revisions to skip, so that none of the source's is used again")
	return c
}

// withShadow runs a command, once a member has told how its cluster stands.
func (a *app) withShadow(cmd *cobra.Command, run func(*shadow) error) error {
	if err := a.begin(cmd, false); err != nil {
		return err
	}
	asked, err := a.askedMembers(cmd, false)
	if err != nil {
		return err
	}
	defer asked.close()
	s := &shadow{asked: asked}
	if err := s.look(); err != nil {
		return failure{exitError, err}
	}
	for _, why := range s.unanswered {
		fmt.Fprintln(a.stderr, show.Harmless(why))
	}
	return orFailure(run(s), exitError)
}

func (a *app) followStatus(s *shadow) error {
	if err := a.print(show.Shadow(s.status, time.Now())); err != nil {
		return err
	}
	if s.status.GetStopped() != "" {
		return failure{code: exitError} // all is said
	}
	return nil
}
