package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// globalFlags may be given to every command.
type globalFlags struct {
	endpoints                             []string
	dialTimeout, commandTimeout           time.Duration
	keepAliveTime, keepAliveTimeout       time.Duration
	maxRequestBytes, maxRecvBytes         int
	insecureTransport, insecureSkipVerify bool
	insecureDiscovery                     bool
	cert, key, cacert                     string
	discoverySRV, discoverySRVName        string
	user, password, token                 string
	format                                string
	hex, debug                            bool
}

func (g *globalFlags) register(fs *pflag.FlagSet) {
	fs.StringSliceVar(&g.endpoints, "endpoints", []string{"127.0.0.1:2379"},
		"comma-separated gRPC endpoints")
	fs.DurationVar(&g.dialTimeout, "dial-timeout", 2*time.Second, "timeout for connecting")
	fs.DurationVar(&g.commandTimeout, "command-timeout", 5*time.Second,
		"timeout for short commands, excluding the dial timeout")
	fs.DurationVar(&g.keepAliveTime, "keepalive-time", 2*time.Second,
		"idle time before a keepalive ping")
	fs.DurationVar(&g.keepAliveTimeout, "keepalive-timeout", 6*time.Second,
		"timeout for a keepalive ping")
	fs.IntVar(&g.maxRequestBytes, "max-request-bytes", 0,
		"maximum request size in bytes (0: 2 MiB)")
	fs.IntVar(&g.maxRecvBytes, "max-recv-bytes", 0, "maximum response size in bytes (0: 2 GiB)")
	fs.StringVarP(&g.format, "write-out", "w", "simple", "output format ("+strings.Join(show.Formats, ", ")+")")
	fs.BoolVar(&g.hex, "hex", false, "print byte strings, and IDs in some formats, in hexadecimal")
	fs.BoolVar(&g.debug, "debug", false, "enable client debug logging on stderr")
	fs.BoolVar(&g.insecureTransport, "insecure-transport", true, "allow connections without TLS")
	fs.BoolVar(&g.insecureSkipVerify, "insecure-skip-tls-verify", false,
		"skip server certificate verification (for tests only)")
	fs.BoolVar(&g.insecureDiscovery, "insecure-discovery", true,
		"accept endpoints without TLS from SRV records")
	fs.StringVar(&g.cert, "cert", "", "TLS client certificate `file`")
	fs.StringVar(&g.key, "key", "", "TLS client key `file`")
	fs.StringVar(&g.cacert, "cacert", "", "CA bundle `file` for verifying server certificates")
	fs.StringVarP(&g.discoverySRV, "discovery-srv", "d", "",
		"`domain` to query for the SRV records of the endpoints")
	fs.StringVar(&g.discoverySRVName, "discovery-srv-name", "", "service `name` for SRV discovery")
	fs.StringVar(&g.user, "user", "",
		"`name[:password]` for authentication (prompts if the password is omitted)")
	fs.StringVar(&g.password, "password", "", "password of --user")
	fs.StringVar(&g.token, "auth-jwt-token", "", "JWT `token` to authenticate with, instead of --user and --password")
}

const envPrefix = "ETCDCTL_"

func envName(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// watchVariables are read by the watch command itself.
var watchVariables = []string{"ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"}

// applyEnv sets global flags from ETCDCTL_* variables. As in etcdctl, setting both a flag and its
// variable is an error: one would be silently ignored.
func (a *app) applyEnv(cmd *cobra.Command) error {
	flags := cmd.Root().PersistentFlags()
	byName := map[string]*pflag.Flag{}
	flags.VisitAll(func(f *pflag.Flag) { byName[envName(f.Name)] = f })
	log := a.logger()
	for _, variable := range a.environ {
		name, value, _ := strings.Cut(variable, "=")
		if !strings.HasPrefix(name, envPrefix) {
			continue
		}
		flag := byName[name]
		switch {
		case flag == nil:
			if cmd.Name() != "watch" || !slices.Contains(watchVariables, name) {
				log.Warn("unrecognized environment variable", zap.String("environment-variable", name)) // the value may be a password
			}
		case flag.Changed:
			return fail(exitError,
				"conflicting environment variable %s is shadowed by --%s: unset the variable or omit "+
					"the flag", name, flag.Name)
		case value != "":
			if err := flags.Set(flag.Name, value); err != nil {
				log.Warn("ignoring environment variable with an invalid value", zap.String("environment-variable", name), zap.Error(err))
			}
			flag.Changed = false // Changed refers only to the arguments
		}
	}
	return nil
}

// isFlagSet reports whether an argument or environment variable sets a global flag.
func (a *app) isFlagSet(cmd *cobra.Command, name string) bool {
	variable := envName(name) + "="
	return cmd.Flags().Changed(name) || slices.ContainsFunc(a.environ, func(v string) bool { return strings.HasPrefix(v, variable) && v != variable })
}

// setup applies the global flags and creates the printer. Commands call it after validating their
// arguments.
func (a *app) setup(cmd *cobra.Command, valueOnly bool) error {
	if err := a.applyEnv(cmd); err != nil {
		return err
	}
	if a.setGRPCLog != nil {
		a.setGRPCLog(a.stderr, a.global.debug)
	}
	if a.global.debug {
		cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { fmt.Fprintf(a.stderr, "%s=%s\n", envName(f.Name), redactedValue(f)) })
	}
	for _, f := range []string{"cert", "key", "cacert"} {
		if flag := cmd.Flag(f); flag.Changed && flag.Value.String() == "" {
			return badArgs("empty string is passed to --%s option", f)
		}
	}
	printer, ok := show.New(a.stdout, show.Options{
		Format: a.global.format, Hex: a.global.hex, ValueOnly: valueOnly, Width: a.width,
		Terminal: a.terminal, Escape: isTerminal(a.stdout),
	})
	if !ok {
		return failure{exitBadFeature, errors.New("unsupported output format")}
	}
	a.printer = printer
	return nil
}

// redactedValue returns a flag's value without secrets.
func redactedValue(f *pflag.Flag) string {
	value := f.Value.String()
	name, _, found := strings.Cut(value, ":")
	switch {
	case f.Name == "user" && found:
		return name + ":(hidden)"
	case value != "" && (f.Name == "password" || f.Name == "auth-jwt-token"):
		return "(hidden)"
	}
	return value
}

// print writes a response in the requested format.
func (a *app) print(answer show.Printable) error {
	err := a.printer.Print(answer)
	if errors.As(err, new(show.ErrFormat)) {
		return failure{exitBadFeature, err}
	}
	return orFailure(err, exitError)
}
