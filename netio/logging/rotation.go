package logging

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.uber.org/zap/zapcore"
	"gopkg.in/natefinch/lumberjack.v2"
)

// openSinks opens zap's output paths. With rotation, exactly one must be a file: at its maximum
// size it is renamed, and a new one begins.
func openSinks(paths []string, rotation string) ([]zapcore.WriteSyncer, error) {
	if rotation == "" {
		return openEach(paths)
	}
	isFile := func(p string) bool { return p != "stderr" && p != "stdout" }
	fileIndex := slices.IndexFunc(paths, isFile)
	if fileIndex < 0 || slices.ContainsFunc(paths[fileIndex+1:], isFile) {
		return nil, errors.New("--log-outputs requires a single file path when --log-rotate-config-json is defined")
	}
	file := &lumberjack.Logger{}
	if err := json.Unmarshal([]byte(rotation), file); err != nil {
		return nil, fmt.Errorf("improperly formatted log rotation config: %w", err)
	}
	file.Filename = paths[fileIndex]
	others, err := openEach(slices.Delete(slices.Clone(paths), fileIndex, fileIndex+1))
	if err != nil {
		return nil, err
	}
	return append(others, zapcore.AddSync(file)), nil
}

// openEach keeps the outputs apart, so that a blocked one need not hold up the others.
func openEach(paths []string) (sinks []zapcore.WriteSyncer, _ error) {
	for _, path := range paths {
		sink, err := openSink(path)
		if err != nil {
			return nil, err
		}
		sinks = append(sinks, sink)
	}
	return sinks, nil
}

// openSink creates a missing file for its owner only, as rotation does: the request log has keys
// and users. An existing file keeps the mode that the operator gave it.
func openSink(path string) (zapcore.WriteSyncer, error) {
	switch path {
	case "stderr":
		return zapcore.Lock(os.Stderr), nil
	case "stdout":
		return zapcore.Lock(os.Stdout), nil
	}
	const flags = os.O_WRONLY | os.O_APPEND | os.O_CREATE
	file, err := os.OpenFile(strings.TrimPrefix(path, "file://"), flags, 0o600)
	if err != nil {
		return nil, err
	}
	return zapcore.Lock(file), nil
}
