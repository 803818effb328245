package main

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/internal/charthook"
)

// chartHookCommand runs the Helm chart's jobs. It is hidden, as it changes with the chart.
func (a *app) chartHookCommand() *cobra.Command {
	type job func(context.Context, *charthook.Release) error
	command := func(use, short string, run job) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs}
		name := c.Flags().String("name", "detcd", "name of the StatefulSet")
		c.RunE = func(cmd *cobra.Command, _ []string) error {
			if err := a.setup(cmd, false); err != nil {
				return err
			}
			release, err := charthook.Open(*name, a.stdout)
			if err == nil {
				err = run(cmd.Context(), release)
			}
			return orFailure(err, exitError)
		}
		return c
	}

	var u charthook.Upgrade
	members := command("members", "Refuse an upgrade that would lose quorum, and scale",
		func(ctx context.Context, r *charthook.Release) error {
			return r.PrepareMembers(ctx, u, a.dialMembers)
		})
	members.Flags().IntVar(&u.Replicas, "replicas", 0, "number of members")
	members.Flags().StringVar(&u.TLS, "tls", "", "off, chart or cert-manager")
	members.Flags().StringVar(&u.PodTemplate, "pod-template", "", "hash of the pod template")
	members.Flags().StringVar(&u.Recovery, "recovery", "", "content of --recover-file")
	members.Flags().BoolVar(&u.Rollback, "rollback", false, "the values are an earlier revision's")

	var c charthook.Certificates
	certs := command("certs", "Create or renew the Secrets with the certificates",
		func(ctx context.Context, r *charthook.Release) error { return r.IssueCertificates(ctx, c) })
	certs.Flags().StringSliceVar(&c.Hosts, "hosts", nil, "DNS names of the members")
	certs.Flags().StringSliceVar(&c.Users, "users", nil, "users that get a certificate")
	certs.Flags().BoolVar(&c.Renew, "renew", false, "issue all certificates again")
	certs.Flags().StringVar((*string)(&c.Rotate), "rotate-ca", "", "begin, switch or finish")

	bootstrapped := command("bootstrapped", "Wait for the bootstrap, and forbid another",
		func(ctx context.Context, r *charthook.Release) error { return r.MarkBootstrapped(ctx) })

	parent := parentCommand("kubernetes-hook <subcommand>", "Run a job of the Helm chart",
		members, certs, bootstrapped)
	parent.Hidden = true
	return parent
}

// dialMembers implements charthook.Dialer with the credentials of the global flags.
func (a *app) dialMembers(endpoints []string) (clientv3.Cluster, func() error, error) {
	a.global.endpoints = endpoints
	c, err := a.client()
	if err != nil {
		return nil, nil, err
	}
	return c, c.Close, nil
}
