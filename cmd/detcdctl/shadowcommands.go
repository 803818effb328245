package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

const followStatusHelp = `Show a shadow's phase, replication lag, last hash comparison, and
obstacles to a promotion.

It needs neither a quorum nor the source. List all members in --endpoints: each checks only its own
quota. The exit code is 1 if the shadow has stopped following, or if it is promoted and another
cluster accepts writes at its --follow URLs.`

const followPromoteHelp = `Make a shadow accept writes in place of its source.

First disable automatic restarts of the source (systemd, kubelet, liveness probes). Then:

1. The shadow runs the preflight checks and freezes the source. Writes fail from here on.
2. You kill all members of the source with SIGKILL, and confirm that they stay stopped.
3. The shadow accepts writes. Leases restart with their full TTL.

Keep the command running. If it is interrupted, repeat it within --deadline; after that the shadow
thaws the source. Until step 3, "follow abort" does so at once.

A stopped pod or host may not refuse connections. In that case repeat the command with --stopped,
within 15 seconds of the kill.

On a cluster that is promoted already, the command changes nothing. It fails if another cluster
accepts writes at its --follow URLs.

--force is for a source that is gone. Its last writes may be lost.`

const followAbortHelp = `Abort a promotion, and wait until the source accepts writes again.

The source must be running: start its members if you have stopped them.`

// defaultRevisionBump exceeds the number of revisions that a source creates while its shadow lags.
const defaultRevisionBump = 1_000_000_000

func (a *app) followCommand() *cobra.Command {
	status := &cobra.Command{
		Use: "status", Short: "Show a shadow's status", Long: followStatusHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.withShadow(cmd, a.followStatus) },
	}
	abort := &cobra.Command{
		Use: "abort", Short: "Abort a promotion", Long: followAbortHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withShadow(cmd, (&promotion{app: a}).runner((*promotion).abort))
		},
	}
	return parentCommand("follow", "Inspect a shadow of another cluster, and promote it",
		status, a.promoteCommand(), abort)
}

func (a *app) promoteCommand() *cobra.Command {
	p, force := &promotion{app: a}, false
	c := &cobra.Command{
		Use: "promote [options]", Short: "Promote a shadow to replace its source",
		Long: followPromoteHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case !force && cmd.Flags().Changed("bump-revision"):
				return badArgs("--bump-revision requires --force")
			case p.bump < 1:
				return badArgs("--bump-revision must be at least 1")
			case p.deadline < 3*time.Second || p.deadline > time.Hour:
				return badArgs("--deadline must be from 3s to 1h")
			case force && len(p.stopped) > 0:
				return badArgs("--stopped and --force are mutually exclusive")
			case force:
				return a.withShadow(cmd, p.runner((*promotion).force))
			}
			return a.withShadow(cmd, p.runner((*promotion).promote))
		},
	}
	c.Flags().BoolVar(&p.yes, "yes", false,
		"confirm in advance that the source, once stopped, stays stopped")
	c.Flags().DurationVar(&p.deadline, "deadline", 30*time.Second,
		"how long the promotion outlives this command before the source is thawed")
	c.Flags().StringSliceVar(&p.stopped, "stopped", nil,
		"attest that these members of the frozen source are stopped: names, IDs, or all")
	c.Flags().BoolVar(&force, "force", false, "promote at once, without the source")
	c.Flags().Int64Var(&p.bump, "bump-revision", defaultRevisionBump,
		"with --force: number of revisions to skip, so that no source revision is reused")
	return c
}

// withShadow fetches the shadow's status, and then calls run.
func (a *app) withShadow(cmd *cobra.Command, run func(*shadow) error) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	prober, err := a.newProber(cmd, false)
	if err != nil {
		return err
	}
	defer prober.close()
	s := &shadow{prober: prober}
	if err := s.refresh(); err != nil {
		return failure{exitError, err}
	}
	for _, reason := range s.memberErrors {
		fmt.Fprintln(a.stderr, show.EscapeLines(reason))
	}
	return orFailure(run(s), exitError)
}

func (a *app) followStatus(s *shadow) error {
	var sourceErr error
	if s.status.GetPhase() == "promoted" {
		sourceErr = s.checkFormerSource()
	}
	if sourceErr != nil {
		s.status.Obstacles = append(s.status.Obstacles, sourceErr.Error())
	}
	if err := a.print(show.Shadow(s.status, time.Now())); err != nil {
		return err
	}
	if s.status.GetStopped() != "" || sourceErr != nil {
		return failure{code: exitError} // already reported
	}
	return nil
}
