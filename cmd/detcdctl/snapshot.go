package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/node/inspectpb"
)

func (a *app) snapshotCommand() *cobra.Command {
	var consistency string
	save := &cobra.Command{
		Use:   "save <filename>",
		Short: "Save a snapshot of a member to a file",
		Long: "Save a snapshot of a member to a file. Of the --endpoints, it uses one that " +
			"confirms\nthat it is current. The transfer has no timeout unless --command-timeout is set.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return badArgs("snapshot save expects one argument <filename>")
			}
			serializable, err := request.Serializable(consistency)
			if err != nil {
				return err
			}
			return a.snapshotSave(cmd, args[0], serializable)
		},
	}
	save.Flags().StringVar(&consistency, "consistency", "l",
		"l: linearizable; s: the state of the one endpoint, even without quorum (may be stale)")
	return parentCommand("snapshot <subcommand>", "Save snapshots (detcdutl restores and inspects them)", save)
}

// pointToDetcdutl explains the snapshot subcommands that etcdctl had before 3.6. They are not
// registered, so that abbreviations stay those of etcdctl 3.7.
func (a *app) pointToDetcdutl(executed *cobra.Command, args []string) {
	for _, moved := range []string{"restore", "status"} {
		if executed.Name() == "snapshot" && slices.Contains(args, moved) {
			fmt.Fprintf(a.stderr, "Nothing was done: use `detcdutl snapshot %s` instead.\n", moved)
		}
	}
}

func (a *app) snapshotSave(cmd *cobra.Command, path string, serializable bool) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	a.bulk = true
	config, err := a.snapshotSource(serializable)
	if err != nil {
		return orFailure(err, exitInterrupted)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if a.isFlagSet(cmd, "command-timeout") {
		ctx, cancel = a.commandContext()
	}
	defer cancel()
	if serializable {
		ctx = metadata.AppendToOutgoingContext(ctx, inspectpb.MetadataAcceptStale, "true")
	} else { // behind a load balancer, another member may get this connection
		ctx = clientv3.WithRequireLeader(ctx)
	}
	progress := a.startProgress(func() string { return "saving " + path + savedSizeText(path+".part") })
	version, err := saveWithRetries(ctx, a.logger(), *config, path)
	progress.stop()
	if err != nil {
		return failure{exitInterrupted, err}
	}
	if err := a.printer.Printf("Snapshot saved at %s\n", path); err != nil || version == "" {
		return orFailure(err, exitError)
	}
	return a.printer.Printf("Server version %s\n", version)
}

// snapshotSource returns the configuration of the member to save.
func (a *app) snapshotSource(serializable bool) (*clientv3.Config, error) {
	if serializable {
		return a.config()
	}
	configs, err := a.endpointConfigs(false)
	if err != nil {
		return nil, err
	}
	return a.currentMember(configs)
}

// The pause lets the member apply the compaction that its peers have applied.
const maxSaveAttempts, saveRetryPause = 3, time.Second

// saveWithRetries starts over if the member cannot read a value. Its peers may have compacted that
// version before they could repair it, and a newer snapshot then omits it. The member cannot start
// over itself, as the client already has a part of the file.
func saveWithRetries(
	ctx context.Context, logger *zap.Logger, config clientv3.Config, path string,
) (version string, err error) {
	for attempt := 1; ; attempt++ {
		version, err = snapshot.SaveWithVersion(ctx, logger, config, path)
		if status.Code(err) != codes.DataLoss || attempt == maxSaveAttempts {
			return version, err
		}
		logger.Warn("the member cannot read a value; restarting the snapshot", zap.Error(err))
		select {
		case <-time.After(saveRetryPause):
		case <-ctx.Done():
			return version, err
		}
	}
}

// savedSizeText describes the size of the temporary file that receives a snapshot.
func savedSizeText(tempPath string) string {
	info, err := os.Stat(tempPath)
	if err != nil {
		return ""
	}
	return fmt.Sprintf(": %s so far", humanize.Bytes(uint64(info.Size())))
}
