// Package storetest helps tests to stand in for value files.
package storetest

import (
	"errors"

	"github.com/detcd/detcd/statemachine/store"
)

// Files makes store.ValueFiles of a ReadExtent function. They compress nothing.
type Files func(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error)

// ReadExtent implements store.ValueFiles.
func (f Files) ReadExtent(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	return f(p, size, base)
}

// ReadPacked implements store.ValueFiles.
func (f Files) ReadPacked(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	return f(p, size, base)
}

// Unpack implements store.ValueFiles.
func (Files) Unpack(_, _ []byte, _ int) ([]byte, error) {
	return nil, errors.New("storetest: no value is compressed")
}
