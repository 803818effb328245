package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/port"
)

// Before format.FileNames, segments were called *.log, and log cleanup jobs destroyed them. Readers
// accept any mix of both names, so a crash may interrupt the renaming anywhere. Older builds don't
// see the new names: the caller must first make them refuse the directory
// (datadir.Dir.RaiseFormat).

// Rename gives all segments their new names, durably. Later segments are created with such names.
func (l *Log) Rename() error {
	if l.err != nil {
		return l.err
	}
	l.newNames = true
	l.err = rename(l.disk, l.segments)
	l.publishSpans()
	return l.err
}

// Rename is Log.Rename for a WAL that is not open.
func Rename(d port.Disk) error {
	segments, _, err := listSegments(d)
	if err != nil {
		return err
	}
	return rename(d, segments)
}

func rename(d port.Disk, segments []segment) error {
	changed := false
	for i := range segments {
		s := &segments[i]
		if s.newName {
			continue
		}
		err := d.Rename(s.name(), fileName(s.seq, true))
		if err != nil && !errors.Is(err, port.ErrNotExist) { // Scrubber reports a deleted segment
			return fmt.Errorf("wal: rename %s: %w", s.name(), err)
		}
		s.newName = true
		changed = true
	}
	if !changed {
		return nil
	}
	if err := d.SyncDir(); err != nil {
		return fmt.Errorf("wal: sync directory: %w", err)
	}
	return nil
}
