// Package password reads a password from a file or a pipe. The server and the command-line tools
// share it, so that the same bytes give the same password everywhere.
//
// Concurrency: it has no state.
package password

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxBytes bounds the input, so that a wrong file or an endless pipe is refused quickly.
const maxBytes = 4 << 10

// Read reads r to its end, and returns its only line. It removes what editors add invisibly: a byte
// order mark, and white space at both ends. The result may be empty. Errors never quote the input.
func Read(r io.Reader) (string, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxBytes {
		return "", fmt.Errorf("the input is longer than %d bytes: give only the password", maxBytes)
	}
	line, rest, _ := strings.Cut(strings.TrimPrefix(string(data), "\ufeff"), "\n")
	if strings.TrimSpace(rest) != "" {
		return "", errors.New("the input has several lines: give only the password, on the first")
	}
	return strings.TrimSpace(line), nil
}
