package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/storage/datadir"
)

// The file RECOVERIES makes --recover act once. The one in member/ is exchanged together with the
// data, and moves with it. A copy beside member/ has only the names that are done. It outlasts a
// set-aside, so that a forgotten setting does not replace a later restore.

// recoveryNote is the content of that file: a keyword and a recovery on each line.
type recoveryNote struct {
	// done has values of recovery.Setting.ID.
	done []string
	// pledged is the recovery that may have replaced the cluster of this data.
	pledged string
	// recorded is the one that this member may have recorded in the bucket, but has not finished.
	recorded string
}

func (n recoveryNote) text() string {
	var text strings.Builder
	add := func(keyword, name string) {
		if name != "" {
			fmt.Fprintln(&text, keyword, name)
		}
	}
	for _, name := range n.done {
		add("done", name)
	}
	add("pledged", n.pledged)
	add("recorded", n.recorded)
	return text.String()
}

// finishing returns the note of data that these recoveries have replaced.
func (n recoveryNote) finishing(names ...string) recoveryNote {
	return recoveryNote{done: slices.Compact(sorted(slices.Concat(n.done, names)))}
}

func recoveryNotePaths(dataDir string) (inner, outer string) {
	return filepath.Join(dataDir, datadir.MemberName, datadir.RecoveriesName),
		filepath.Join(dataDir, datadir.RecoveriesName)
}

func readRecoveryFile(m FileSystem, path string) (n recoveryNote, err error) {
	text, err := datadir.ReadNote(m, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return n, nil
	case errors.Is(err, datadir.ErrNote):
		return n, fmt.Errorf("%w. It records which --recover settings have acted: remove a "+
			"setting that has, and then this file", err)
	}
	for line := range strings.Lines(text) {
		switch keyword, name, _ := strings.Cut(strings.TrimSpace(line), " "); keyword {
		case "done":
			n.done = append(n.done, name)
		case "pledged":
			n.pledged = name
		case "recorded":
			n.recorded = name
		}
	}
	return n, err
}

// readRecoveryNote merges both files. copied reports that the outer one is current.
func readRecoveryNote(m FileSystem, dataDir string) (n recoveryNote, copied bool, err error) {
	innerPath, outerPath := recoveryNotePaths(dataDir)
	n, innerErr := readRecoveryFile(m, innerPath)
	outer, outerErr := readRecoveryFile(m, outerPath)
	n.done = n.finishing(outer.done...).done
	return n, slices.Equal(n.done, outer.done), errors.Join(innerErr, outerErr)
}

// DoneRecoveries returns the IDs of the recoveries that a data directory remembers.
func DoneRecoveries(m FileSystem, dataDir string) ([]string, error) {
	n, _, err := readRecoveryNote(m, dataDir)
	return n.done, err
}

func (s *Start) writeRecoveryNote(n recoveryNote) error {
	inner, _ := recoveryNotePaths(s.DataDir)
	return datadir.WriteNote(s.FileSystem, inner, n.text())
}

// enforcePledge refuses data whose cluster a recovery may have replaced, and updates the copy.
func (s *Start) enforcePledge() error {
	n, copied, err := readRecoveryNote(s.FileSystem, s.DataDir)
	inner, outer := recoveryNotePaths(s.DataDir)
	switch {
	case err != nil:
		return err
	case n.pledged != "":
		return fmt.Errorf("this member has agreed to the recovery %s, and another one may already "+
			"serve as the new cluster. Put that --recover setting back, or give all members a new "+
			"one. Only if no recovered member runs or will return, you can remove %s instead",
			n.pledged, inner)
	case copied:
		return nil
	}
	return datadir.WriteNote(s.FileSystem, outer, n.finishing().text())
}
