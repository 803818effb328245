package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// The format numbers in FORMAT.
const (
	// legacyFormat is the layout of earlier builds, with the metadata files beside member/.
	legacyFormat = 1
	// memberDirFormat has all metadata files in member/. Earlier builds refuse it.
	memberDirFormat = 2
	// renamedFilesFormat allows the file names of the cluster's format version 13. Earlier builds
	// would overlook these files, and refuse the number.
	renamedFilesFormat = 3
)

const (
	formatText = "detcd data directory\nformat %d\nwal %s\n"
	// detcd 0.1.0 did not write this line, and ignores it.
	walDirText = "wal-dir %q\nlived %t\n"
)

// formatFile is the content of FORMAT.
type formatFile struct {
	Number int
	WAL    string // walInside, walOutside, or empty if unknown
	// Recorded is set if WALDir, the --wal-dir, is known. detcd 0.1.0 did not record it.
	Recorded bool
	WALDir   string
	HasRun   bool // a member has opened its WAL
}

func (f *formatFile) text() string {
	text := fmt.Sprintf(formatText, f.Number, f.WAL)
	if f.Recorded {
		text += fmt.Sprintf(walDirText, f.WALDir, f.HasRun)
	}
	return text
}

// describeWAL describes the WAL's location for a message.
func (f *formatFile) describeWAL(dir string) string {
	switch {
	case f.WAL == "":
		return ""
	case f.WAL == walInside:
		return filepath.Join(dir, MemberName, LogName)
	case f.WALDir != "":
		return f.WALDir + " (--wal-dir=" + f.WALDir + ")"
	}
	return "a separate directory (--wal-dir)"
}

// readFormat reads the file FORMAT in dir. ok is false if there is none.
func (fsys files) readFormat(dir string) (f formatFile, ok bool, err error) {
	path := filepath.Join(dir, FormatName)
	text, readErr := ReadNote(fsys, path)
	if errors.Is(readErr, fs.ErrNotExist) {
		return f, false, nil
	}
	if readErr != nil && !errors.Is(readErr, ErrNote) {
		return f, false, readErr
	}
	const advice = "it can be recreated: remove this file, and start with the same --wal-dir as " +
		"before, if any"
	if _, err := fmt.Sscanf(text, formatText, &f.Number, &f.WAL); err != nil {
		return f, false, fmt.Errorf("%s: %w: its content is %q. If it was detcd's, %s", path, ErrFormat, firstLine(text), advice)
	}
	if f.Number > renamedFilesFormat {
		return f, false, fmt.Errorf("%s: %w: it has format %d, this version uses format %d; start the version that wrote it", path, ErrFormat, f.Number,
			renamedFilesFormat)
	}
	n, _ := fmt.Sscanf(text, formatText+walDirText, &f.Number, &f.WAL, &f.WALDir, &f.HasRun)
	f.Recorded = n == 4
	if !f.Recorded {
		f.WALDir = ""
	}
	if readErr != nil && (f.Number != legacyFormat || f.text() != text) { // earlier builds wrote no checksum
		return f, false, fmt.Errorf("%w; %s", readErr, advice)
	}
	if f.WAL != walInside && f.WAL != walOutside {
		return f, false, fmt.Errorf("%s: %w: invalid WAL location %q; %s", path, ErrFormat, f.WAL, advice)
	}
	return f, true, nil
}

// writeFormat writes FORMAT atomically.
func (fsys files) writeFormat(dir string, f formatFile) error {
	return WriteNote(fsys, filepath.Join(dir, FormatName), f.text())
}

// Upgrade converts the directory of an earlier build, and durably makes builds before data format
// 13 refuse it. It must succeed before the first file gets a new name, as they would overlook that
// file. Call it only once the data is known to be usable or about to be replaced, so that a refused
// start leaves the directory to the build that wrote it.
func (d *Dir) Upgrade() error {
	if err := d.markWALDir(); err != nil { // in every start, as the WAL may have been moved
		return err
	}
	if d.stored.Number == renamedFilesFormat && d.stored.WAL != "" {
		return nil
	}
	upgraded := d.stored
	if !upgraded.Recorded || upgraded.WAL == "" {
		upgraded = d.wanted
		upgraded.HasRun = d.stored.HasRun ||
			d.files.Exists(filepath.Join(d.Notes(), legacyMetadataNames[0])) // see readLayout
	}
	upgraded.Number = renamedFilesFormat
	if d.legacyLayout {
		if err := d.copyMetadata(); err != nil {
			return err
		}
	}
	return d.store(upgraded)
}

// A --wal-dir has no FORMAT. If the data directory is gone or not mounted, an older build would
// overlook the renamed segments and start empty. It does refuse a --wal-dir with an unknown *.wal.
const (
	walMarkerName = "detcd-format3.wal"
	walMarkerText = "This file keeps older builds of detcd away: they can't read wal-*.seg.\n"
)

func (d *Dir) markWALDir() error {
	path := filepath.Join(d.walDir, walMarkerName)
	if d.walDir == "" || d.files.Exists(path) {
		return nil
	}
	return d.files.Write(path, walMarkerText)
}
