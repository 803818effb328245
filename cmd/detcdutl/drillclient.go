package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/cmd/internal/cleartext"
	"github.com/detcd/detcd/node/inspectpb"
)

// clusterClient is a drill's connection to the cluster. It keeps to one endpoint until that fails:
// a load balancer would keep returning to a member that is partitioned, a learner or too old.
type clusterClient struct {
	endpoints                   []string
	flags                       *pflag.FlagSet
	secure                      clientv3.SecureConfig
	auth                        clientv3.AuthConfig
	dialTimeout, commandTimeout time.Duration

	config  *clientv3.Config
	current int              // index in endpoints
	client  *clientv3.Client // of the current endpoint, or nil
}

// newFlags returns the connection flags, which have etcdctl's names and defaults.
func (c *clusterClient) newFlags() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.StringVar(&c.secure.Cert, "cert", "", "TLS client certificate `file`")
	f.StringVar(&c.secure.Key, "key", "", "TLS client key `file`")
	f.StringVar(&c.secure.Cacert, "cacert", "", "CA bundle `file` for verifying server certificates")
	f.BoolVar(&c.secure.InsecureTransport, "insecure-transport", true,
		"allow connections without TLS")
	f.BoolVar(&c.secure.InsecureSkipVerify, "insecure-skip-tls-verify", false,
		"skip server certificate verification (for tests only)")
	f.StringVar(&c.auth.Username, "user", "", "`name[:password]` for authentication")
	f.StringVar(&c.auth.Password, "password", "", "password of --user")
	f.StringVar(&c.auth.Token, "auth-jwt-token", "", "JWT `token` to use instead of --user")
	f.DurationVar(&c.dialTimeout, "dial-timeout", 2*time.Second, "timeout for connecting")
	f.DurationVar(&c.commandTimeout, "command-timeout", 5*time.Second, "timeout for one request")
	c.flags = f
	return f
}

// applyEnv sets flags from ETCDCTL_* variables. As in etcdctl, setting both is an error.
func (c *clusterClient) applyEnv() (err error) {
	c.flags.VisitAll(func(f *pflag.Flag) {
		name := "ETCDCTL_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		switch value := os.Getenv(name); {
		case value == "" || err != nil:
		case f.Changed:
			err = fmt.Errorf("%s conflicts with --%s: set only one", name, f.Name)
		default:
			err = c.flags.Set(f.Name, value)
		}
	})
	return err
}

// configure validates the flags. It never prompts for a password, as stdin may hold a private key.
func (c *clusterClient) configure() (err error) {
	if len(c.endpoints) == 0 || slices.Contains(c.endpoints, "") {
		return errors.New("--endpoints has an empty value: list the members' client URLs")
	}
	if err := c.applyEnv(); err != nil {
		return err
	}
	if c.auth.Username != "" && c.auth.Password == "" {
		c.auth.Username, c.auth.Password, _ = strings.Cut(c.auth.Username, ":")
		if c.auth.Password == "" {
			return errors.New("--user needs a password: set ETCDCTL_PASSWORD or --password")
		}
	}
	spec := &clientv3.ConfigSpec{DialTimeout: c.dialTimeout, Secure: &c.secure, Auth: &c.auth}
	c.config, err = clientv3.NewClientConfig(spec, zap.NewNop())
	if err != nil || c.secure.InsecureTransport {
		return err
	}
	c.config.Endpoints = c.endpoints
	return cleartext.Forbid(c.config)
}

// backupState tries the endpoints in turn, until one responds or the timeout has passed.
func (c *clusterClient) backupState(timeout time.Duration,
	onRetry func(error)) (*inspectpb.BackupState, error) {
	deadline := time.Now().Add(timeout)
	for {
		var failures error
		transient := false
		for range c.endpoints {
			state, err := c.call()
			switch rpctypes.Error(err) {
			case nil:
				return state, nil
			case rpctypes.ErrAuthFailed, rpctypes.ErrUserEmpty, rpctypes.ErrPermissionDenied:
				return nil, fmt.Errorf("%w: use the --user or --cert of a user with the root role",
					rpctypes.Error(err))
			}
			if status.Code(err) == codes.Unimplemented {
				err = errors.New("this server is etcd, a proxy or an older detcd: upgrade it, or " +
					"use another endpoint")
			} else {
				transient = true
			}
			failures = errors.Join(failures, fmt.Errorf("%s: %w", c.endpoints[c.current], err))
			c.disconnect()
			c.current = (c.current + 1) % len(c.endpoints)
		}
		if !transient {
			return nil, failures
		}
		if !time.Now().Before(deadline) {
			return nil, fmt.Errorf("cannot read the cluster's state: check --endpoints, the TLS "+
				"flags and the cluster's health:\n%w", failures)
		}
		onRetry(failures)
		time.Sleep(drillPollInterval)
	}
}

func (c *clusterClient) call() (_ *inspectpb.BackupState, err error) {
	if c.client == nil {
		config := *c.config
		config.Endpoints = []string{strings.TrimSpace(c.endpoints[c.current])}
		config.Logger = zap.NewNop()
		c.client, err = clientv3.New(config)
		if err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.commandTimeout)
	defer cancel()
	backup := inspectpb.NewBackupClient(c.client.ActiveConnection())
	return backup.State(ctx, &inspectpb.BackupStateRequest{})
}

func (c *clusterClient) disconnect() {
	if c.client != nil {
		_ = c.client.Close() // it has written nothing
		c.client = nil
	}
}
