//go:build !unix

package main

import (
	"errors"
	"os"
	"os/exec"
)

// execProgram runs another program, and returns its exit code.
func execProgram(path string, args, environ []string) (int, error) {
	c := exec.Command(path, args...)
	c.Env, c.Stdin, c.Stdout, c.Stderr = environ, os.Stdin, os.Stdout, os.Stderr
	err := c.Run()
	var exitErr *exec.ExitError
	if errors.As(err, &exitErr) {
		return exitErr.ExitCode(), nil
	}
	return 0, err
}
