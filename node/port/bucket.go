package port

import (
	"errors"
	"io"
)

// Bucket is an object store for backups. Its methods block, so they run on a lane, and lanes
// may call concurrently. Each call returns in bounded time, with an error if the bucket is
// unreachable or too slow.
//
// Names are slash-separated. Storage, compression and encryption are transparent to callers.
//
// An error is transient unless it wraps ErrNotExist, ErrObjectCorrupt, or an error whose method
// Permanent() returns true, such as for denied access.
type Bucket interface {
	// Put atomically stores the output of write, and returns its stored size. It calls write at
	// most once, in the caller's goroutine, and returns its error, possibly wrapped. After an error
	// of the bucket the object may still exist, or appear later. After an error of write it never
	// does. With an error, the size is that of the complete object, or 0.
	Put(name string, write func(io.Writer) error) (stored int64, err error)
	// Get reads an object. Its errors and the reader's wrap ErrNotExist for a missing object, and
	// ErrObjectCorrupt for a damaged one. Other errors imply nothing about the object.
	Get(name string) (io.ReadCloser, error)
	// List calls visit in name order for each object whose name has the prefix and is greater than
	// after, until visit returns false.
	List(prefix, after string, visit func(name string, stored int64) bool) error
	// Remove removes an object. A missing object is not an error.
	Remove(name string) error
}

// ErrObjectCorrupt means that a fetched object differs from the stored one.
var ErrObjectCorrupt = errors.New("the object is damaged")

// ErrNoKey means that no given key decrypts an object.
var ErrNoKey = errors.New("the object is encrypted")
