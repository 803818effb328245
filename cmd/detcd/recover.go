package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapio"

	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/recovery"
)

// recoverySource has the values of --recover and --recover-file.
type recoverySource struct {
	text, file string
	// clusterImplied is set without --initial-cluster.
	clusterImplied bool
}

func (o options) recoverySource() recoverySource {
	return recoverySource{o.getString("recover"), o.getString("recover-file"),
		o.getString("initial-cluster") == ""}
}

// read returns the current setting, or nil.
func (r recoverySource) read() (*recovery.Setting, error) {
	text, origin := r.text, "--recover (ETCD_RECOVER)"
	if r.file != "" {
		if text != "" {
			return nil, errors.New("set only one of --recover and --recover-file")
		}
		content, err := os.ReadFile(r.file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read --recover-file: %w", err)
		}
		text, origin = string(content), "recovery in "+r.file
	}
	setting, err := recovery.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("invalid %s: %w", origin, err)
	}
	return setting, nil
}

func (r recoverySource) options(setting *recovery.Setting, cfg *config.Member) *server.Recovery {
	if setting == nil {
		return nil
	}
	open := func(ctx context.Context) boot.Backup {
		return backups.ForRecovery(ctx, *setting, cfg.BackupMetadataCredentials,
			&zapio.Writer{Log: cfg.Logger, Level: zap.WarnLevel})
	}
	return &server.Recovery{Setting: *setting, OpenBackup: open, ClusterImplied: r.clusterImplied}
}

// recoveryChanged stops a server like a signal, so that it starts again with the new setting.
type recoveryChanged struct{}

func (recoveryChanged) Signal()        {}
func (recoveryChanged) String() string { return "--recover-file has changed" }

// recoverFileInterval is the time between two reads of --recover-file.
const recoverFileInterval = time.Second

// watch polls the file while a server runs with the current setting. If that server must restart,
// it cancels the returned context, and sends a signal. changed ends the watch, and reports that.
func (r recoverySource) watch(ctx context.Context, current *recovery.Setting, dataDir string,
	log func() *zap.Logger, signals chan os.Signal) (_ context.Context, changed func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	fired := false
	if r.file != "" {
		watcher.Go(func() {
			if fired = r.awaitChange(ctx, current, dataDir, log); fired {
				cancel()
				select {
				case signals <- recoveryChanged{}:
				default: // real signals end the process
				}
			}
		})
	}
	return ctx, func() bool {
		cancel()
		watcher.Wait()
		for fired && len(signals) > 0 { // a real one has also canceled the caller's context
			<-signals
		}
		return fired
	}
}

// awaitChange returns true once the file changes from or to a recovery that is not done. A value
// must be read twice, as a file that is being written may lack its last keys.
func (r recoverySource) awaitChange(
	ctx context.Context, current *recovery.Setting, dataDir string, log func() *zap.Logger,
) bool {
	previous, logged := current, ""
	for {
		select {
		case <-time.After(recoverFileInterval):
		case <-ctx.Done():
			return false
		}
		done, _ := boot.DoneRecoveries(disk.System, dataDir) // a start reports the error
		isDue := func(s *recovery.Setting) bool { return s != nil && !slices.Contains(done, s.ID()) }
		next, err := r.read()
		if err == nil && isDue(next) && !isDue(current) && recovery.IsUsed(next.Name, done) {
			err = fmt.Errorf("the recovery %s has run with other values: use a new name", next.Name)
		}
		switch {
		case err != nil && err.Error() != logged:
			logged = err.Error()
			log().Error("ignoring the change of --recover-file; correct it before the next start",
				zap.Error(err))
		case err != nil, reflect.DeepEqual(next, current):
		case reflect.DeepEqual(next, previous) && (isDue(next) || isDue(current)):
			return true
		}
		previous = next
	}
}
