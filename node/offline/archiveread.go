package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/detcd/detcd/node/backup/archive"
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
func (s *BucketReader) read(o archive.Object, consume func(io.Reader) error) error {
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
	case missing, errors.Is(err, port.ErrObjectCorrupt), errors.Is(err, statemachine.ErrSnapshot),
		errors.Is(err, statemachine.ErrStoredValue):
		return &ObjectError{Object: o, Err: err}
	case body.err != nil && !errors.Is(err, port.ErrNoKey):
		return s.classifyUnreadable(o, err)
	}
	return fmt.Errorf("%s: %w", o.Name(), err)
}

// classifyUnreadable tells one unreadable object from a bucket that delivers none. There each
// further object would cost all retries again. It samples the oldest and the newest other objects.
func (s *BucketReader) classifyUnreadable(o archive.Object, err error) error {
	direct := cmp.Or(s.Direct, s.Bucket)
	bases, listErr := archive.Alone(o.History).List(direct, archive.FullBackup, 0,
		func(archive.Object) bool { return true })
	if listErr != nil {
		return fmt.Errorf("%s: %w", o.Name(), err)
	}
	var sample []archive.Object
	others := (&archive.Catalog{FullBackups: bases, Logs: s.Catalog.Logs}).Without(o)
	for _, objects := range [][]archive.Object{others.FullBackups, others.Logs} {
		if len(objects) > 0 {
			sample = append(sample, objects[0], objects[len(objects)-1])
		}
	}
	isDelivered := func(other archive.Object) bool { return delivers(direct, other) }
	if len(sample) == 0 || slices.ContainsFunc(slices.Compact(sample), isDelivered) {
		return &ObjectError{Object: o, Err: &fetchError{err}}
	}
	return fmt.Errorf("%s: %w. The bucket lists its objects, but delivers none, so they may be "+
		"intact: check the permissions, the storage class and the storage server", o.Name(), err)
}

// delivers reports whether a bucket sends the beginning of an object, be it usable or not.
func delivers(b port.Bucket, o archive.Object) bool {
	in, err := b.Get(o.Name())
	if err == nil {
		_, err = in.Read(make([]byte, 1))
		_ = in.Close() // read-only
	}
	return err == nil || err == io.EOF || errors.Is(err, port.ErrObjectCorrupt) ||
		errors.Is(err, port.ErrNoKey)
}
