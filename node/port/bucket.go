package port

import (
	"errors"
	"io"
)

// Bucket is where backups are kept: objects by name, away from the members' disks. Its calls block,
// so they are made in a lane, and two lanes may call at once. Each call ends in bounded time: a
// bucket that is away or too slow is an error.
//
// Names have slashes between their parts. How an object is stored, compressed or encrypted, is the
// bucket's matter: callers see the names and the bytes that they have put.
//
// An error is transient unless it wraps ErrNotExist, ErrGarbled, or an error whose method
// Permanent() returns true, such as for denied access.
type Bucket interface {
	// Put stores what write writes, and returns how many bytes that takes in the bucket. It calls
	// write at most once, in the caller's goroutine, and returns its error, wrapped or not. Nobody
	// ever sees a part of an object. After an error of the bucket the object may be there all the
	// same, or appear later; after one of write it never does.
	Put(name string, write func(io.Writer) error) (stored int64, err error)
	// Get reads an object. Its errors, and those of the reader, wrap ErrNotExist where there is no
	// such object, and ErrGarbled where its bytes are damaged. Others say nothing of the object.
	Get(name string) (io.ReadCloser, error)
	// List calls visit with each object whose name begins with prefix and sorts behind after, in
	// the order of names, until visit returns false.
	List(prefix, after string, visit func(name string, stored int64) bool) error
	// Remove removes an object. That there is none is no error.
	Remove(name string) error
}

// ErrGarbled says that an object was fetched, and is not what was stored.
var ErrGarbled = errors.New("the object is damaged")
