package main

import (
	"regexp"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// fatal logs why the process exits, at the level that no --log-level hides, and returns the exit
// code. Unlike zap's Fatal it returns, so that deferred cleanup runs.
func fatal(logger *zap.Logger, msg string, fields ...zap.Field) int {
	logger.WithOptions(zap.WithFatalHook(noExit{}), zap.AddCallerSkip(1)).Fatal(msg, fields...)
	return exitFailed
}

// noExit replaces zapcore.WriteThenNoop, which zap does not accept for fatal entries.
type noExit struct{}

func (noExit) OnWrite(*zapcore.CheckedEntry, []zapcore.Field) {}

// nonDefault returns the settings that differ from their defaults, from any source, for the log.
func (o options) nonDefault() []string {
	var flags []string
	for _, s := range flagTable {
		if s.alias == "" && s.support == supported && !o[s.name].isDefault() {
			flags = append(flags, "--"+s.name+"="+o.getString(s.name))
		}
	}
	return redactArgs(flags)
}

// reportedFlags is nonDefault for a bug report, which has no value that the user has worded.
func (o options) reportedFlags() (flags []string) {
	for _, flag := range o.nonDefault() {
		name, _, _ := strings.Cut(flag, "=")
		if !o[strings.TrimPrefix(name, "--")].kind.isNumericOrBool() {
			flag = name + "=given"
		}
		flags = append(flags, flag)
	}
	return flags
}

// embeddedSecret matches credentials in a URL, and a misplaced private key.
var embeddedSecret = regexp.MustCompile(`(://)[^/@]+(@)|AGE-SECRET-KEY-\w+`)
