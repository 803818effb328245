// Command wasmrun runs a wasip1 program under wazero: wasmrun FILE.wasm [ARGUMENT…]. The program
// gets its arguments and the standard streams. It has no files, a fake clock and fixed randomness,
// so its output is deterministic.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"
	"github.com/tetratelabs/wazero/sys"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: wasmrun FILE.wasm [ARGUMENT…]")
		os.Exit(2)
	}
	code, err := run(context.Background(), os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "wasmrun:", err)
		os.Exit(1)
	}
	os.Exit(code)
}

func run(ctx context.Context, args []string) (code int, err error) {
	program, err := os.ReadFile(args[0])
	if err != nil {
		return 0, err
	}
	// The cache saves compiling the program at each start.
	cache, err := wazero.NewCompilationCacheWithDir(filepath.Join(filepath.Dir(args[0]), "compiled"))
	if err != nil {
		return 0, err
	}
	defer cache.Close(ctx)
	r := wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfig().WithCompilationCache(cache))
	defer r.Close(ctx)
	if _, err := wasi_snapshot_preview1.Instantiate(ctx, r); err != nil {
		return 0, err
	}
	config := wazero.NewModuleConfig().WithArgs(args...).WithStdin(os.Stdin).WithStdout(os.Stdout).WithStderr(os.Stderr)
	_, err = r.InstantiateWithConfig(ctx, program, config)
	var exit *sys.ExitError
	if errors.As(err, &exit) {
		return int(exit.ExitCode()), nil
	}
	return 0, err
}
