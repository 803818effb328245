package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/coreos/go-semver/semver"
	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

// upgradeCommand names etcd's downgrade calls for their effect in detcd: they hold and release the
// data format. Unlike those calls, its commands can be repeated.
func (a *app) upgradeCommand() *cobra.Command {
	command := func(use, short string, action clientv3.DowngradeAction) *cobra.Command {
		parse := func([]string) (clientv3.DowngradeAction, error) { return action, nil }
		c := actionCommand(a, use, short, parse, setFormatHold)
		c.Args = cobra.NoArgs
		return c
	}
	return parentCommand("upgrade <subcommand>", "Keep a rollback possible during an upgrade",
		command("begin", "Hold the current data format", clientv3.DowngradeEnable),
		command("finish", "Release the data format", clientv3.DowngradeCancel))
}

func setFormatHold(
	ctx context.Context, c *clientv3.Client, action clientv3.DowngradeAction,
) (string, error) {
	_, err := currentActivity(ctx, c)
	if codeOf(err) == codes.Unimplemented { // etcd would really downgrade
		return "", errors.New("the server is etcd, a proxy, or too old to hold its data format")
	}
	if err != nil {
		return "", rpctypes.Error(err)
	}
	api := semver.New(version.Version) // the API requires the previous minor version as the target
	_, err = c.Downgrade(ctx, action, fmt.Sprintf("%d.%d", api.Major, api.Minor-1))
	if errors.Is(err, rpctypes.ErrDowngradeInProcess) ||
		errors.Is(err, rpctypes.ErrNoInflightDowngrade) {
		err = nil
	}
	if action == clientv3.DowngradeEnable {
		return "The data format is held.", err
	}
	return "The data format is released.", err
}
