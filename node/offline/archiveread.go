package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// fetchError is a bucket's failure to deliver an object. Some servers report their own bit rot this
// way, and all do so for an archived object.
type fetchError struct{ err error }

func (e *fetchError) Error() string { return e.err.Error() }

func (e *fetchError) Unwrap() error { return e.err }

// errorRecorder remembers a reader's error, which a decoder may rephrase or hide.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// read passes an object's content to consume. It returns an ObjectError only if the object itself
// is bad or unreadable, and not for a failure of the whole bucket or the local disk.
func (s *Shipped) read(o archive.Object, consume func(io.Reader) error) error {
	if s.Progress != nil {
		s.Progress(o)
	}
	in, err := s.Bucket.Get(o.Name())
	body := errorRecorder{Reader: in, err: err}
	missing := errors.Is(err, port.ErrNotExist)
	if err == nil {
		err = consume(&body)
		_ = in.Close() // read-only
	}
	switch {
	case err == nil, errors.Is(err, errTargetReached):
		return err
	case missing, errors.Is(err, port.ErrGarbled), errors.Is(err, statemachine.ErrSnapshot):
		return &ObjectError{Object: o, Err: err}
	case body.err != nil && !errors.Is(err, port.ErrNoKey) && s.isListed(o):
		return &ObjectError{Object: o, Err: &fetchError{err}}
	}
	return fmt.Errorf("%s: %w", o.Name(), err)
}

// isListed tells one unreadable object from a bucket that is down, where no other would help.
func (s *Shipped) isListed(o archive.Object) (listed bool) {
	err := cmp.Or(s.Direct, s.Bucket).List(o.Name(), "", func(string, int64) bool {
		listed = true
		return false
	})
	return err == nil && listed
}
