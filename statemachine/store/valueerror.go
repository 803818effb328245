package store

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ValueError reports a value that cannot be read from the value files.
type ValueError struct {
	Key      []byte
	Revision Revision
	Err      error
}

func (e *ValueError) Error() string {
	return fmt.Sprintf("the value of key %q at revision %d can't be read: %v", e.Key, e.Revision.Main, e.Err)
}

// Unwrap returns the cause.
func (e *ValueError) Unwrap() error { return e.Err }

// GRPCStatus returns the status for the client. Another member may have an intact copy.
func (e *ValueError) GRPCStatus() *status.Status {
	return status.New(codes.DataLoss, "detcd: "+e.Error()+"; ask another member")
}

// Repeats reports whether an earlier error, which may be nil, concerned the same value.
func (e *ValueError) Repeats(earlier *ValueError) bool {
	return earlier != nil && e.Revision == earlier.Revision && bytes.Equal(e.Key, earlier.Key)
}

var errValueMismatch = errors.New("the files of values hold something else in its place")

// reportUnreadable calls External.Damaged, and returns the ValueError.
func (s *Store) reportUnreadable(key []byte, rev Revision, err error) error {
	valueErr := &ValueError{Key: bytes.Clone(key), Revision: rev, Err: err}
	if s.external.Damaged != nil {
		s.external.Damaged(valueErr)
	}
	return valueErr
}
