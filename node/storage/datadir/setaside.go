package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/internal/shellword"
)

// A set-aside empties a data directory for a restore or a join. It renames files within their
// directories, as those may be mount points.
//
//	DIR/SET-ASIDE.part    written first, with the destinations; the directory cannot be opened
//	DIR/SET-ASIDE         its name after the last move; forbids a bootstrap until a member serves
//	DIR/set-aside-N/      the old data directory
//	WALDIR/set-aside-N/   the old --wal-dir
//	WALDIR.set-aside-N/   the same for etcd, which would delete it inside
//
// Members only test whether the markers exist, so root may own them.
const (
	// SetAsideName is the marker of a complete set-aside.
	SetAsideName        = "SET-ASIDE"
	partialSetAsideName = SetAsideName + ".part"
	setAsidePrefix      = "set-aside-"
	setAsideText        = "name %q\nwal-dir %q\netcd %t\n"
)

// SetAside is a plan to move a member's data out of the way. The data may be etcd's.
type SetAside struct {
	fsys        files
	dir, walDir string
	name        string // of the directories with the old data, or empty if there is none
	etcdWAL     bool
}

// PlanSetAside returns the plan of an interrupted set-aside, or a new one. It changes nothing.
// walDir is absolute, or empty. If it is within member/, it must begin with path.
func PlanSetAside(base Files, path, walDir string) (*SetAside, error) {
	s := &SetAside{fsys: files{base}, dir: path, walDir: walDir}
	if s.fsys.Exists(filepath.Join(path, partialSetAsideName)) {
		if err := s.readMarker(partialSetAsideName); err != nil || s.walDir == walDir {
			return s, cmp.Or(err, s.checkResumedWAL())
		}
		return nil, fmt.Errorf("an interrupted set-aside had --wal-dir=%s: repeat it with that",
			shellword.Quote(s.walDir))
	}
	last := *s
	repeated := last.readMarker(SetAsideName) == nil && last.walDir == walDir
	if err := cmp.Or(s.checkWALDir(repeated), s.checkNeighbors()); err != nil {
		return nil, err
	}
	s.etcdWAL = walDir != "" && s.fsys.hasEtcdWAL(walDir)
	moves, err := s.moves()
	if err != nil {
		return nil, err
	}
	if len(moves) == 0 {
		if repeated {
			return &last, nil // it reports the same directories
		}
		return s, nil
	}
	for n := 1; ; n++ {
		s.name = fmt.Sprint(setAsidePrefix, n)
		if data, wal := s.Destinations(); !s.fsys.Exists(data) && (wal == "" || !s.fsys.Exists(wal)) {
			return s, nil
		}
	}
}

func (s *SetAside) readMarker(name string) error {
	text, err := ReadNote(s.fsys, filepath.Join(s.dir, name))
	if err == nil {
		_, err = fmt.Sscanf(text, setAsideText, &s.name, &s.walDir, &s.etcdWAL)
	}
	return err
}

// checkResumedWAL refuses to finish while the WAL's disk may not be mounted.
func (s *SetAside) checkResumedWAL() error {
	_, kept := s.Destinations()
	if kept == "" || s.fsys.Exists(s.walDir) || s.fsys.Exists(kept) {
		return nil
	}
	return fmt.Errorf("there is no directory %s: mount its disk, or create it", s.walDir)
}

// checkWALDir refuses to leave the member's WAL behind. The recorded path is no default: in a copy
// of a data directory, it is that of the original. After a first run, a failed start of etcd may
// have left a database without any WAL. etcd never removes the marker, but a restore, an export or
// a received snapshot leaves a .snap file.
func (s *SetAside) checkWALDir(repeated bool) error {
	failedStart := repeated && !s.fsys.containsMatch(filepath.Join(s.dir, MemberName, snapName),
		func(name string) bool { return strings.HasSuffix(name, ".snap") })
	if !failedStart && s.fsys.hasEtcdFiles(s.dir) &&
		!s.fsys.hasEtcdWAL(filepath.Join(s.dir, MemberName, LogName)) {
		entries, err := s.fsys.List(s.walDir)
		if s.walDir == "" || err != nil || len(entries) > 0 && !s.fsys.hasEtcdWAL(s.walDir) {
			return fmt.Errorf("%s has etcd's data, but its WAL was not found: give etcd's "+
				"--wal-dir. If there is no WAL, give an empty directory", s.dir)
		}
	}
	for _, dir := range []string{s.dir, s.walDir} {
		if _, found := FindLog(s.fsys, dir); dir != "" && found {
			return nil
		}
	}
	recorded := WALDirOf(s.fsys, s.dir)
	if _, found := FindLog(s.fsys, recorded); recorded != "" && found {
		return fmt.Errorf("the WAL of %s is in %s: add --wal-dir=%[2]s", s.dir, recorded)
	}
	return nil
}

// checkNeighbors refuses the parent or a child of a data directory, which would keep its data.
func (s *SetAside) checkNeighbors() error {
	if s.fsys.Exists(filepath.Join(s.dir, MemberName)) ||
		s.fsys.Exists(filepath.Join(s.dir, SetAsideName)) {
		return nil
	}
	known := []string{setAsidePrefix, "damaged-", "cluster-", etcdBackupName, MemberName, takeoverName,
		RecoveredPrefix}
	neighbors := []string{filepath.Join(s.dir, "..")}
	entries, _ := s.fsys.List(s.dir) // moves reports the error
	for _, e := range entries {
		if !slices.ContainsFunc(known, func(p string) bool { return strings.HasPrefix(e.Name, p) }) {
			neighbors = append(neighbors, filepath.Join(s.dir, e.Name))
		}
	}
	for _, other := range neighbors {
		if s.fsys.Exists(filepath.Join(other, MemberName, snapName)) {
			return fmt.Errorf("%s has no member, but %s has: give that as --data-dir, or move it "+
				"away if it is an old copy", s.dir, other)
		}
	}
	return nil
}

// Destinations returns the directories for the old data and WAL. Either is empty if there is none.
func (s *SetAside) Destinations() (data, wal string) {
	if s.name == "" {
		return "", ""
	}
	data = filepath.Join(s.dir, s.name)
	switch {
	case !s.walIsSeparate():
	case s.etcdWAL:
		wal = s.walDir + "." + s.name
	default:
		wal = filepath.Join(s.walDir, s.name)
	}
	return data, wal
}

// walIsSeparate reports whether the WAL needs a move of its own. In member/, it moves with that.
func (s *SetAside) walIsSeparate() bool {
	inside, err := filepath.Rel(filepath.Join(s.dir, MemberName), s.walDir)
	return s.walDir != "" && (err != nil || !filepath.IsLocal(inside))
}

// Renamed returns the directories that would move, none of which may be a link or a mount point.
func (s *SetAside) Renamed() []string {
	member := filepath.Join(s.dir, MemberName)
	dirs := []string{member}
	for _, name := range []string{LogName, SnapshotName, snapName} {
		dirs = append(dirs, filepath.Join(member, name))
	}
	if s.etcdWAL {
		return append(dirs, s.walDir)
	} else if s.walDir != "" {
		return append(dirs, filepath.Join(s.walDir, LogName))
	}
	return dirs
}

type move struct{ from, to string }

// moves returns the remaining renames. The WAL is first, as builds that ignore the markers do not
// start without it. Other programs' files stay.
func (s *SetAside) moves() (moves []move, err error) {
	add := func(dir, to string, owned func(Entry) bool) {
		entries, listErr := s.fsys.List(dir)
		if !errors.Is(listErr, fs.ErrNotExist) {
			err = errors.Join(err, listErr)
		}
		for _, e := range entries {
			if owned(e) {
				moves = append(moves, move{filepath.Join(dir, e.Name), filepath.Join(to, e.Name)})
			}
		}
	}
	data, wal := s.Destinations()
	switch {
	case !s.walIsSeparate():
	case !s.etcdWAL:
		add(s.walDir, wal, isWALEntry)
	case s.fsys.hasEtcdWAL(s.walDir):
		moves = append(moves, move{s.walDir, wal})
	}
	add(s.dir, data, isDataEntry)
	return moves, err
}

func isWALEntry(e Entry) bool {
	return slices.Contains([]string{LogName, exchangeName, walMarkerName, "lineage"}, e.Name) ||
		!e.Dir && strings.HasPrefix(e.Name, "wal-")
}

func isDataEntry(e Entry) bool {
	names := []string{MemberName, MemberName + ".part", FormatName, exchangeName, takeoverName}
	return slices.Contains(names, e.Name) || slices.Contains(legacyMetadataNames, e.Name)
}

// Run carries out the plan. checkStopped must fail while a member uses the directories. It is
// called again once the marker prevents a start.
func (s *SetAside) Run(checkStopped func() error) error {
	if err := checkStopped(); err != nil {
		return err
	}
	if err := s.fsys.MakeDir(s.dir); err != nil {
		return err
	}
	marker := filepath.Join(s.dir, partialSetAsideName)
	text := fmt.Sprintf(setAsideText, s.name, s.walDir, s.etcdWAL)
	if err := WriteNote(s.fsys, marker, text); err != nil {
		return err
	}
	if err := checkStopped(); err != nil {
		return err
	}
	moves, err := s.moves()
	if err != nil {
		return err
	}
	for _, m := range moves {
		if s.name == "" || s.fsys.Exists(m.to) {
			return fmt.Errorf("%s was created during a set-aside: remove %s, and repeat the command",
				m.from, marker)
		}
		if err := s.fsys.Move(m.from, m.to); err != nil {
			return err
		}
	}
	return s.fsys.Move(marker, filepath.Join(s.dir, SetAsideName))
}

// refusePartialSetAside returns an error while some of the data may have been moved.
func (fsys files) refusePartialSetAside(path string) error {
	if !fsys.Exists(filepath.Join(path, partialSetAsideName)) {
		return nil
	}
	return fmt.Errorf("%s: its data is only partly set aside. Repeat `detcdutl set-aside` (see "+
		"docs/offline.md#set-data-aside)", path)
}
