package logging

import (
	"runtime"
	"slices"
	"strings"

	"go.uber.org/zap/zapcore"
)

// wrappers are the methods and types that only forward a line. They share a logger with
// direct callers, so a fixed zap.AddCallerSkip cannot skip them.
var wrappers = []string{
	"/core.(*Env).Log", "/core.(*raftLogger).", "/transport.(*Transport).log",
	"/call.(*Admitter).warn",
}

func isWrapper(function string) bool {
	receiver := function[:strings.LastIndexByte(function, '.')+1]
	return slices.ContainsFunc(wrappers, func(w string) bool {
		return strings.HasSuffix(function, w) || strings.HasSuffix(receiver, w)
	})
}

// skipWrappers returns the first function from caller outwards that is not a wrapper. caller must
// be on the current stack.
func skipWrappers(caller zapcore.EntryCaller) zapcore.EntryCaller {
	if !isWrapper(caller.Function) {
		return caller
	}
	var pcs [8]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	passed := false
	for {
		f, more := frames.Next()
		passed = passed || f.Function == caller.Function
		if passed && !isWrapper(f.Function) {
			return zapcore.EntryCaller{
				Defined: true, PC: f.PC, File: f.File, Line: f.Line, Function: f.Function,
			}
		}
		if !more {
			return caller
		}
	}
}
