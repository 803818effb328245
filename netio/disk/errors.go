package disk

import (
	"errors"
	"io/fs"

	"github.com/detcd/detcd/node/port"
)

// Error is a failed file system operation. errors.Is matches it against port.ErrNotExist,
// port.ErrExist, port.ErrNoSpace and the OS error.
type Error struct {
	Op   string // such as "create" or "sync"
	Path string
	Err  error // the OS error
}

// Error names the operation, the file and the reason.
func (e *Error) Error() string { return e.Op + " " + e.Path + ": " + stripPathError(e.Err).Error() }

// Unwrap returns the operating system's error.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether the error matches one of package port's errors.
func (e *Error) Is(target error) bool {
	switch target {
	case port.ErrNotExist:
		return errors.Is(e.Err, fs.ErrNotExist)
	case port.ErrExist:
		return errors.Is(e.Err, fs.ErrExist)
	case port.ErrNoSpace:
		return isNoSpace(e.Err)
	}
	return false
}

var (
	errNotDir   = errors.New("not a directory")
	errReadOnly = errors.New("the directory was opened read-only")
)

// stripPathError unwraps an fs.PathError, which would repeat the operation and path.
func stripPathError(err error) error {
	var p *fs.PathError
	if errors.As(err, &p) {
		return p.Err
	}
	return err
}
