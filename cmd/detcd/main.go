// Command detcd is the server: one member of a cluster that serves the etcd v3 API. It reads flags,
// environment and configuration file as etcd does (table.go lists the flags), starts netio/server,
// and stops it on a signal.
//
// Concurrency: the signal handler and paceGC run in their own goroutines.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/mattn/go-isatty"
	"go.etcd.io/etcd/api/v3/version"
	"go.uber.org/zap"
	"google.golang.org/grpc/grpclog"

	"github.com/detcd/detcd/cmd/detcd/timerslack"
	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/netio/bitnami"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/shadow"
)

// Exit codes, as in etcd.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

func main() {
	timerslack.Allow()
	os.Exit(run(os.Args[0], os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}

// run is a testable main. It returns the exit code.
func run(program string, args, environ []string, stdout, stderr io.Writer) int {
	if isProxy(args) {
		return runProxy(args, environ, stderr)
	}
	if len(args) > 0 && args[0] == "migrate" {
		return runMigrate(args[1:], environ, stdout, stderr)
	}
	o := newOptions()
	argErr := o.parseCommandLine(args, stderr)
	var strayArg *argumentError
	switch {
	case argErr == nil || errors.As(argErr, &strayArg):
	case errors.Is(argErr, flag.ErrHelp):
		printFlags(stdout)
		return exitOK
	default:
		return exitUsage
	}
	if strayArg == nil && o.getBool("version") {
		printVersion(stdout, program)
		return exitOK
	}
	interactive := isTerminal(stderr) && !invokedAsEtcd(program)
	chartEnv, environ, err := bitnami.Read(environ)
	if err == nil {
		err = o.applyChartDefaults(chartEnv.Defaults())
	}
	if argErr == nil {
		argErr = err
	}
	cfg, logger, err := configure(o, argErr, args, environ, interactive)
	if err != nil {
		// This configuration is always valid.
		fallback, _, _ := logging.New(logging.Config{
			Format: logFormat("", nil, interactive), Queued: true,
		})
		return fatal(fallback, "failed to verify flags", zap.Error(err))
	}
	defer logger.Sync()
	for _, w := range chartEnv.Warnings() {
		logger.Warn(w)
	}
	// Check this now: a pod may change the cluster's members before its server starts.
	if err := server.CheckTLS(&cfg); err != nil {
		return fatal(logger, "failed to start", zap.Error(err))
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	return serve(cfg, server.Options{
		RepairCommand: repairCommand(program, args),
		ReportedFlags: o.reportedFlags(),
	}, o.recoverySource(), chartEnv, logger)
}

// configFile returns the path of the configuration file, or "". Call it before the file is parsed.
func (o options) configFile(environ []string) string {
	file := o.getString("config-file")
	if file == "" {
		for _, e := range environ {
			if v, ok := strings.CutPrefix(e, "ETCD_CONFIG_FILE="); ok {
				file = v
			}
		}
	}
	return file
}

// configure builds the configuration and the logger, and logs the warnings. interactive is set if
// stderr is a user's terminal.
func configure(
	o options, argErr error, args, environ []string, interactive bool,
) (config.Member, *zap.Logger, error) {
	if argErr != nil {
		return config.Member{}, nil, argErr
	}
	if err := checkVariableNames(environ); err != nil {
		return config.Member{}, nil, err
	}
	file := o.configFile(environ)
	var warnings []string
	var err error
	if file != "" {
		warnings, err = o.parseFileWithDetcdFlags(file, environ)
	} else {
		warnings, err = o.parseEnvironment(environ)
	}
	if err == nil {
		err = o.resolveAliases()
	}
	if err != nil {
		return config.Member{}, nil, err
	}
	supportWarnings, err := o.checkSupport()
	if err != nil {
		return config.Member{}, nil, err
	}
	cfg, notes, err := o.serverConfig()
	if err != nil {
		return config.Member{}, nil, err
	}
	format, outputs := o.getString("log-format"), o.getList("log-outputs")
	if o["log-format"].source == fromDefault {
		format = logFormat(format, outputs, interactive)
	}
	logger, _, err := logging.New(logging.Config{
		Level: o.getString("log-level"), Format: format, Outputs: outputs, Rotation: o.logRotationConfig(),
		Queued: true,
	})
	if err != nil {
		return config.Member{}, nil, err
	}
	cfg.Logger = logger
	logger.Info("starting detcd", zap.String("etcd-version", version.Version), zap.String("detcd-version", build.Version), zap.String("commit", build.Commit()), zap.Strings("args", redactArgs(args)))
	settings := o.nonDefault()
	if len(settings) > 0 {
		logger.Info("non-default settings", zap.Strings("settings", settings))
	}
	if file != "" {
		logger.Info("loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
			zap.String("path", file), zap.String("except", "detcd's own settings"))
	}
	for _, w := range append(warnings, supportWarnings...) {
		logger.Warn(w)
	}
	for _, n := range notes {
		logger.Info(n, zap.String("data-dir", cfg.DataDir))
	}
	_ = logger.Sync() // flush now, as loading the data may get the process killed
	return cfg, logger, nil
}

// repairCommand returns the shell command that starts this member with --repair-from-peers. The
// flag also applies beside a configuration file, which may be JSON or read-only, and so is not
// edited. If that file sets the opposite, the start says so.
func repairCommand(program string, args []string) string {
	words := append([]string{program}, redactArgs(args)...)
	if !slices.Contains(args, "--repair-from-peers") {
		words = append(words, "--repair-from-peers")
	}
	return shellword.Join(words...)
}

// redactArgs returns the arguments with secrets masked, for the log.
func redactArgs(args []string) []string {
	redacted, redactNext := slices.Clone(args), false
	for i, arg := range redacted {
		name, _, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		isSecret := strings.HasPrefix(arg, "-") &&
			(name == "discovery-password" || name == "discovery-user" || name == "follow-user")
		switch {
		case redactNext:
			redacted[i], redactNext = "***", false
		case isSecret && hasValue:
			redacted[i] = "--" + name + "=***"
		case isSecret:
			redactNext = true
		default:
			redacted[i] = embeddedSecret.ReplaceAllString(arg, "${1}***${2}")
		}
	}
	return redacted
}

// logRotationConfig returns the rotation settings, or "" if rotation is disabled.
func (o options) logRotationConfig() string {
	if !o.getBool("enable-log-rotation") {
		return ""
	}
	return o.getString("log-rotation-config-json")
}

// logFormat returns the plain text format if the log goes only to a user's terminal, and otherwise
// format.
func logFormat(format string, outputs []string, interactive bool) string {
	onTerminal := !slices.ContainsFunc(outputs, func(o string) bool { return o != "stderr" && o != "default" })
	if interactive && onTerminal {
		return logging.TerminalFormat
	}
	return format
}

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// serveOnce runs one server, and returns an exit code, mustRejoin or mustBeginAgain. A signal
// cancels startCtx.
func serveOnce(startCtx context.Context, signals <-chan os.Signal, cfg config.Member,
	options server.Options, chartEnv *bitnami.Environment, logger *zap.Logger) int {
	runCtx, stop := context.WithCancel(context.Background())
	defer stop()
	go paceGC(runCtx)
	if !cfg.Profiles {
		runtime.MemProfileRate = 0 // without pprof, the samples would waste a megabyte
	}
	protector := chartEnv.AuthEnabler(&cfg, &options)
	var s *server.Server
	err := chartEnv.Begin(startCtx, &cfg, &options)
	if err == nil {
		s, err = server.StartWithin(startCtx, cfg, options)
	}
	if err != nil && startCtx.Err() != nil {
		logger.Info("received signal before the member was started")
		return exitOK
	}
	if errors.Is(err, bitnami.ErrBeginAgain) {
		logger.Info("starting again", zap.NamedError("reason", err))
		return mustBeginAgain
	}
	removed := errors.Is(err, membership.ErrRemoved) || errors.Is(err, call.ErrRemovedBefore)
	if removed && chartEnv.CanRejoin(&cfg) {
		return mustRejoin
	}
	if err != nil && chartEnv.CanRejoin(&cfg) && mayBeRemoved(err, cfg.DataDir) {
		logger.Warn("failed to start; trying to rejoin as a new member", zap.Error(err))
		return mustRejoin
	}
	if err != nil {
		return fatal(logger, "failed to start", zap.Error(err))
	}
	go protector.Run(runCtx)
	go func() {
		select {
		case <-s.Ready():
		case <-runCtx.Done():
			return
		}
		if s.HasLargeValues() {
			releaseStartupMemory()
		}
		if err := notifySystemd(os.Getenv("NOTIFY_SOCKET")); err != nil {
			logger.Warn("failed to notify systemd of readiness", zap.Error(err))
		}
	}()
	select {
	case err := <-s.Failed():
		if errors.Is(err, membership.ErrRemoved) && chartEnv.CanRejoin(&cfg) {
			return closeRemovedPod(s, signals, logger)
		}
		if errors.Is(err, membership.ErrRemoved) {
			logger.Error("the member has been permanently removed from the cluster; shutting "+
				"down. To rejoin, add it as a new member with an empty data directory",
				// The error shows whether the disk was lost.
				zap.String("data-dir", cfg.DataDir), zap.Error(err))
			break
		}
		if errors.Is(err, integrity.ErrDiffers) && !cfg.RepairFromPeers {
			logger.Error("the member is quarantined and serves only status requests; stop it and "+
				"repair it (docs/corruption.md)", zap.Error(err))
			s.Quarantine()
			sig := <-signals
			logger.Info("received signal; shutting down", zap.String("signal", sig.String()))
			_ = s.Close(canceledContext())
			return exitOK
		}
		// The member has already stopped: after a disk failure it must not write or acknowledge
		// anything.
		msg := "the member failed; shutting down"
		if errors.Is(err, membership.ErrBootstrapped) {
			msg = "the member cannot start: its data is missing"
		}
		if errors.Is(err, shadow.ErrFollowFlag) {
			msg = "the member cannot start: --follow does not match the cluster's state"
		}
		fields := []zap.Field{zap.Error(err)}
		var bug *driver.PanicError
		if errors.As(err, &bug) {
			fields = append(fields, zap.ByteString("stack", bug.Stack))
		}
		defer s.Close(canceledContext())
		return fatal(logger, msg, fields...)
	case sig := <-signals:
		logger.Info("received signal; shutting down", zap.String("signal", sig.String()))
	}
	ctx, cancel := context.WithTimeout(context.Background(), server.StopTimeout(&cfg))
	defer cancel()
	go func() {
		if awaitSecondSignal(ctx, signals, time.After(duplicateSignalWindow)) {
			cancel()
		}
	}()
	if err := s.Close(ctx); err != nil {
		logger.Warn("graceful shutdown did not complete", zap.Error(err))
	}
	return exitOK
}

// duplicateSignalWindow is how long another signal counts as a duplicate of the first. coreutils'
// timeout, and other tools that signal a process group, send two at once.
const duplicateSignalWindow = 500 * time.Millisecond

// awaitSecondSignal waits for a signal after windowEnd. It returns false if the shutdown finishes
// first.
func awaitSecondSignal(ctx context.Context, signals <-chan os.Signal, windowEnd <-chan time.Time) bool {
	for armed := false; ; {
		select {
		case <-signals:
			if armed {
				return true
			}
		case <-windowEnd:
			for len(signals) > 0 { // sent within the window, but not yet received
				<-signals
			}
			armed = true
		case <-ctx.Done():
			return false
		}
	}
}

// canceledContext returns a context for an immediate shutdown.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
