package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/port"
)

// Before format.FileNames, segments were called *.log, and log cleanup jobs destroyed them. Readers
// accept any mix of both names, so a crash may interrupt the renaming anywhere. Older builds don't
// see the new names: the caller of Begin must first make them refuse the directory
// (datadir.Dir.Upgrade).

// renameSegments gives all segments their new names, durably.
func (l *Log) renameSegments() error {
	defer l.publishSpans()
	d, changed := l.disk, false
	for i := range l.segments {
		s := &l.segments[i]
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
